"""The fixture that the tests of restore steps share."""

from collections.abc import Iterator
from itertools import count
from pathlib import Path

import pytest

from tests.unit.memory_folders import in_memory
from tests.unit.plan.steps.restore_disks import Disks, MakeDisks


@pytest.fixture(params=["together", "apart"])
def make_disks(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[MakeDisks]:
    """Yield a factory of empty hosts, with the log either below the data or on a separate disk."""
    numbers = count()

    def build() -> Disks:
        folder = place / str(next(numbers))
        folder.mkdir()
        return Disks(folder, apart=request.param == "apart")

    with in_memory(tmp_path) as place:
        place.chmod(0o755)
        yield build
