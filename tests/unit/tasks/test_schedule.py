"""`backup.schedule` refuses wrong flags before it contacts a host."""

from pathlib import Path

import pytest

from tests import exit_codes
from tests.unit.program import run

INVENTORY = 'cluster: demo\nversion: "3.6.14"\nnodes: {n1: 192.0.2.1}\n'


@pytest.mark.parametrize(
    ("words", "message"),
    [
        (("--every", "5h"), "whole hours that divide a day"),
        (("--every", "2m"), "the minimum is 5m"),
        (("--every", "30s"), "the minimum is 5m"),
        (("--every", "6"), "--every '6' is not a duration"),
        (("--max-size", "10"), "--max-size '10' is not a size"),
        (("--keep", "0"), "--keep 0: must be a whole number"),
        (("--show", "--remove"), "cannot be combined"),
        (("--show", "--keep", "3"), "cannot be combined"),
    ],
)
def test_wrong_input_is_exit_2_and_changes_nothing(
    tmp_path: Path, words: tuple[str, ...], message: str
) -> None:
    (tmp_path / "inventory.yaml").write_text(INVENTORY)
    process = run("backup.schedule", *words, folder=tmp_path)
    assert process.returncode == exit_codes.USAGE, process.stderr
    assert process.stdout == ""
    assert message in process.stderr
    assert [path.name for path in tmp_path.iterdir()] == ["inventory.yaml"]
