"""`make proof` records each piece, goes on where it stopped, and counts no skip as a pass."""

import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

import pytest

from tests.proof import plugin, record
from tests.proof.pieces import OTHERS
from tests.proof.runner import CheckoutChanged, Proof, commit_of
from tests.reporting import NOT_APPLICABLE

ROOT = Path(__file__).parents[2]


@dataclass(frozen=True)
class Shell:
    name: str
    script: str = "true"
    alone: bool = False

    def command(self, folder):
        return ["sh", "-c", self.script]


@pytest.fixture
def checkout(tmp_path, monkeypatch):
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))
    root = tmp_path / "checkout"
    (root / "tests").mkdir(parents=True)
    (root / "source").touch()
    subprocess.run(["git", "init", "-q", root], check=True)
    commit(root)
    return root


def commit(root):
    git = "git add . && git -c user.name=test -c user.email=test@localhost commit -qm change"
    subprocess.run(["sh", "-c", git], cwd=root, check=True)


def proof(root, *pieces):
    return Proof(root, pieces, commit_of(root), workers=2)


def test_a_piece_is_due_until_it_has_passed_on_this_commit(checkout):
    pieces = good, bad, later = Shell("good", alone=True), Shell("bad", "false"), Shell("later")
    assert proof(checkout, *pieces).run([good, bad]) == [bad]
    commits = {name: row.commit for name, row in record.read(checkout).items()}
    assert commits == {"good": commit_of(checkout), "bad": record.FAILED}

    commit(checkout)  # only the record
    assert proof(checkout, *pieces).due() == [bad, later]

    (checkout / "source").write_text("mended")
    commit(checkout)
    assert proof(checkout, *pieces).due() == [good, bad, later]


def test_the_proof_stops_once_the_checkout_has_changes(checkout):
    pieces = Shell("edits", "echo more >>source", alone=True), Shell("next", "touch ran", alone=True)
    with pytest.raises(CheckoutChanged, match="source"):
        proof(checkout, *pieces).run(pieces)
    assert (record.read(checkout), (checkout / "ran").exists()) == ({}, False)


def test_no_variable_narrows_a_piece(checkout, monkeypatch):
    monkeypatch.setenv("CASES", "1")
    piece = Shell("whole", '[ -z "$CASES" ]')
    assert proof(checkout, piece).run([piece]) == []


def test_the_row_of_a_deleted_piece_goes(checkout):
    record.write(checkout, {"deleted": record.Row("0123abcde", 1.0)})
    piece = Shell("new")
    proof(checkout, piece).run([piece])
    assert list(record.read(checkout)) == ["new"]


def test_only_pieces_that_share_the_machine_count_half():
    rows = {"long": record.Row(minutes=10), "quiet": record.Row(minutes=4)}
    long, quiet = Shell("long"), Shell("quiet", alone=True)
    assert record.minutes_of([long, long, long, quiet], rows, workers=2) == 19
    assert record.minutes_of([long], rows, workers=2) == 10


def test_each_test_is_drawn_for_the_first_text_that_it_has():
    names = [f"{file}::test_{number}" for file in ("a.py", "b.py", "c.py") for number in range(5)]
    chosen = plugin.drawn(names, ["all:a.py", "1:b.py", f"2:{OTHERS}"])
    assert sorted(name[0] for name in chosen) == list("aaaaabcc")
    with pytest.raises(pytest.UsageError, match=r"d\.py"):
        plugin.drawn(names, ["1:d.py"])


@pytest.mark.slow
def test_a_skip_fails_unless_the_test_cannot_apply_here(tmp_path):
    lines = [
        "import pytest",
        "def test_lacking(): pytest.skip('no etcd')",
        f"def test_impossible(): pytest.skip('{NOT_APPLICABLE}: no IPv6')",
    ]
    (tmp_path / "test_skips.py").write_text("\n".join(lines))
    command = [sys.executable, "-m", "pytest", "-p", plugin.__name__, "--disable-plugin-autoload", tmp_path]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    assert (done.returncode, "1 failed, 1 skipped" in done.stdout) == (1, True), done
