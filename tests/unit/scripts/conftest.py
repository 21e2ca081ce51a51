"""What the tests of scripts share."""

from __future__ import annotations

from pathlib import Path

import pytest

from .programs import Programs


@pytest.fixture
def host(tmp_path: Path) -> Programs:
    """This machine, with the programs that a test adds."""
    return Programs(tmp_path)
