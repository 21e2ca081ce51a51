"""An inventory for another release: its version and the names of settings, and nothing else."""

from __future__ import annotations

from pathlib import Path

import pytest

from etcdctl_remote.desired.etcd import translate
from etcdctl_remote.desired.inventory import reader
from etcdctl_remote.desired.inventory.model import Version
from etcdctl_remote.desired.inventory.respelling import rehearse, respell
from etcdctl_remote.errors import Failed

HEAD = "# mine\ncluster: demo\nversion: '3.5.33'  # pinned\nnodes: {n1: 10.0.0.1}\n"


def changed(folder: Path, settings: str, version: Version) -> str:
    path = folder / "inventory.yaml"
    path.write_text(HEAD + settings, encoding="utf-8")
    reader.load(path)
    spelling = translate.written(path)
    assert respell(path, version)
    found = reader.load(path)
    assert found == spelling.at(found, version)
    return path.read_text("utf-8")


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("", ""),
        (
            "settings:\n  # why\n  experimental-corrupt-check-time: 5m  # often\n  snapshot-count: 5\n",
            "settings:\n  # why\n  corrupt-check-time: 5m  # often\n  snapshot-count: 5\n",
        ),
        (
            "settings: {snapshot-count: 5, experimental-enable-lease-checkpoint: true}\n",
            "settings: {snapshot-count: 5, feature-gates: {LeaseCheckpoint: true}}\n",
        ),
        (
            "settings:\n  experimental-enable-lease-checkpoint: true\n  snapshot-count: 5\n"
            "  experimental-initial-corrupt-check: false\n",
            "settings:\n  feature-gates:\n    LeaseCheckpoint: true\n    InitialCorruptCheck: false\n  snapshot-count: 5\n",
        ),
    ],
)
def test_comments_and_layout_stay(tmp_path: Path, old: str, new: str) -> None:
    """Block or flow, one gate or two."""
    text = changed(tmp_path, old, Version(3, 7, 1))
    assert text == HEAD.replace("3.5.33", "3.7.1") + new


@pytest.mark.parametrize("null", ["null", "~", "", "  # etcd's own"])
def test_a_gate_has_no_null(tmp_path: Path, null: str) -> None:
    """What was left to etcd's own default is spelled out: ours may be another."""
    old = f"settings:\n  experimental-initial-corrupt-check: {null}\n  snapshot-count: 5\n"
    text = changed(tmp_path, old, Version(3, 7, 1))
    assert "feature-gates:\n    InitialCorruptCheck: false" in text
    assert ("# etcd's own" in text) is ("#" in null)
    path = tmp_path / "inventory.yaml"
    both = (
        f"feature-gates: {{LeaseCheckpoint: true}}\n  experimental-txn-mode-write-with-shared-buffer: {null}"
    )
    path.write_text(f"{HEAD.replace('3.5.33', '3.6.14')}settings:\n  {both}\n", encoding="utf-8")
    assert respell(path, Version(3, 7, 1))
    gates = " {LeaseCheckpoint: true, TxnModeWriteWithSharedBuffer: true}"
    if "#" in null:  # a comment takes a line
        gates = "\n    LeaseCheckpoint: true\n    TxnModeWriteWithSharedBuffer: true   # etcd's own"
    assert f"feature-gates:{gates}\n" in path.read_text("utf-8")


@pytest.mark.parametrize(
    ("gates", "after"),
    [
        ("{LeaseCheckpoint: true}", "{LeaseCheckpoint: true, TxnModeWriteWithSharedBuffer: false}"),
        ("{}", "{TxnModeWriteWithSharedBuffer: false}"),
        ("LeaseCheckpoint=true", '"LeaseCheckpoint=true,TxnModeWriteWithSharedBuffer=false"'),
        (
            "  # mine\n    LeaseCheckpoint: true  # why",
            "  # mine\n    LeaseCheckpoint: true  # why\n    TxnModeWriteWithSharedBuffer: false",
        ),
    ],
)
@pytest.mark.parametrize("first", [True, False])
def test_a_flag_goes_among_the_gates_there_are(tmp_path: Path, gates: str, after: str, first: bool) -> None:
    """Above the gates or below them; never a second `feature-gates`."""
    flag = "  experimental-txn-mode-write-with-shared-buffer: false\n"
    head = HEAD.replace("3.5.33", "3.6.14")
    path = tmp_path / "inventory.yaml"
    line = f"  feature-gates: {gates}\n"
    path.write_text(
        f"{head}settings:\n{flag if first else ''}{line}{'' if first else flag}  snapshot-count: 5\n"
    )
    reader.load(path)
    assert respell(path, Version(3, 7, 1))
    found = path.read_text("utf-8").replace('"LeaseCheckpoint', "LeaseCheckpoint").replace('false"', "false")
    wanted = after.strip('"')
    assert (
        found
        == f"{head.replace('3.6.14', '3.7.1')}settings:\n  feature-gates: {wanted}\n  snapshot-count: 5\n"
    )


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("settings: {feature-gates: {LeaseCheckpoint: true}}\n", "settings: {{{lease}: true}}\n"),
        (
            "settings: {feature-gates: {LeaseCheckpoint: true, InitialCorruptCheck: false}, snapshot-count: 5}\n",
            "settings: {{{lease}: true, {corrupt}: false, snapshot-count: 5}}\n",
        ),
        (
            "settings:\n  feature-gates:\n    LeaseCheckpoint: true\n  snapshot-count: 5\n",
            "settings:\n  {lease}: true\n  snapshot-count: 5\n",
        ),
    ],
)
def test_gates_become_flags_again_below_3_6(tmp_path: Path, old: str, new: str) -> None:
    """A downgrade ends with an inventory that the older release takes."""
    path = tmp_path / "inventory.yaml"
    head = HEAD.replace("3.5.33", "3.6.14")
    path.write_text(head + old)
    reader.load(path)
    assert respell(path, Version(3, 5, 33))
    flags = {"lease": "experimental-enable-lease-checkpoint", "corrupt": "experimental-initial-corrupt-check"}
    assert path.read_text("utf-8") == HEAD + new.format(**flags)


OWN = """\
settings:
  # for all

  # why leases
  # are kept
  experimental-enable-lease-checkpoint: true  # since May
    # experimental-enable-lease-checkpoint-persist: true

  # asked for by audit
  experimental-initial-corrupt-check: false
  experimental-compact-hash-check-enabled: true  # cheap

  # disks
  snapshot-count: 5  # small
"""


@pytest.mark.parametrize("newline", ["\n", "\r\n"])
def test_each_gate_keeps_its_comments_there_and_back(tmp_path: Path, newline: str) -> None:
    """An upgrade that is taken back leaves the settings as they were written."""
    path = tmp_path / "inventory.yaml"
    before = (HEAD + OWN).replace("\n", newline).encode()
    path.write_bytes(before)
    assert respell(path, Version(3, 7, 1))
    assert (
        path.read_text("utf-8").partition("settings:")[2]
        == """
  # for all

  feature-gates:
    # why leases
    # are kept
    LeaseCheckpoint: true  # since May
      # experimental-enable-lease-checkpoint-persist: true

    # asked for by audit
    InitialCorruptCheck: false
    CompactHashCheck: true  # cheap

  # disks
  snapshot-count: 5  # small
"""
    )
    assert respell(path, Version(3, 6, 14))
    assert respell(path, Version(3, 5, 33))
    assert path.read_bytes() == before


@pytest.mark.parametrize(
    ("gates", "after"),
    [
        ("{LeaseCheckpoint: true}  # all", "  # all\n    LeaseCheckpoint: true"),
        ("LeaseCheckpoint=true", "\n    LeaseCheckpoint: true"),
        ("\n      # one\n      LeaseCheckpoint: true", "\n      # one\n      LeaseCheckpoint: true"),
    ],
)
@pytest.mark.parametrize("first", [True, False])
def test_a_flag_takes_its_comments_among_the_gates(
    tmp_path: Path, gates: str, after: str, first: bool
) -> None:
    """Those that stand in one line get a line each for it; all come out again with what is theirs."""
    flag = "  # mine\n  experimental-initial-corrupt-check: false  # why\n"
    line = f"  feature-gates: {gates}\n"
    path = tmp_path / "inventory.yaml"
    lines = f"{flag}{line}" if first else f"{line}  snapshot-count: 5\n{flag}"
    path.write_text(f"{HEAD.replace('3.5.33', '3.6.14')}settings:\n{lines}")
    assert respell(path, Version(3, 7, 1))
    deep = " " * (6 if "one" in gates else 4)
    rest = "" if first else "  snapshot-count: 5\n"
    found = path.read_text("utf-8").partition("settings:\n")[2].replace("gates: \n", "gates:\n")
    assert found == (
        f"  feature-gates:{after}\n{deep}# mine\n{deep}InitialCorruptCheck: false  # why\n{rest}"
    )
    assert respell(path, Version(3, 5, 33))
    found = path.read_text("utf-8").partition("settings:\n")[2]
    assert found.count("#") == gates.count("#") + 2
    assert found.endswith(f"  experimental-enable-lease-checkpoint: true\n{flag}{rest}")


def test_comments_inside_a_line_of_gates_are_not_lost(tmp_path: Path) -> None:
    """It is refused before anything is done, and left to the operator."""
    path = tmp_path / "inventory.yaml"
    gates = "settings:\n  feature-gates: {\n    LeaseCheckpoint: true,  # mine\n  }\n"
    path.write_text(HEAD.replace("3.5.33", "3.6.14") + gates)
    with pytest.raises(Failed, match="could not be changed"):
        rehearse(path, (Version(3, 5, 33),))


@pytest.mark.parametrize("line", ["version: >-\n  3.5.33\n", "version: |-\n  3.5.33\n"])
def test_what_could_not_be_changed_is_seen_before(tmp_path: Path, line: str) -> None:
    """In memory, over all releases of the way, with the line; nothing is written."""
    path = tmp_path / "inventory.yaml"
    path.write_text(HEAD.replace("version: '3.5.33'  # pinned\n", line))
    before = path.read_bytes()
    reader.load(path)
    with pytest.raises(Failed, match=rf"{path}:3: could not be changed"):
        rehearse(path, (Version(3, 6, 14), Version(3, 7, 1)))
    assert path.read_bytes() == before
    path.write_text(f"{HEAD}settings: {{experimental-enable-lease-checkpoint: true}}\n")
    rehearse(path, (Version(3, 6, 14), Version(3, 7, 1)))
    assert "3.5.33" in path.read_text("utf-8")


def test_nothing_to_change_changes_nothing(tmp_path: Path) -> None:
    path = tmp_path / "inventory.yaml"
    path.write_text(HEAD, encoding="utf-8")
    before = path.stat().st_mtime_ns
    assert not respell(path, Version(3, 5, 33))
    assert path.stat().st_mtime_ns == before


def test_an_alias_means_two_places(tmp_path: Path) -> None:
    """Both are to be renamed, and are by renaming one."""
    path = tmp_path / "inventory.yaml"
    text = HEAD.replace("{n1: 10.0.0.1}", "\n  n1: {address: 10.0.0.1, settings: *s}").replace(
        "nodes:", "settings: &s {experimental-corrupt-check-time: 5m}\nnodes:", 1
    )
    path.write_text(text, encoding="utf-8")
    reader.load(path)
    assert respell(path, Version(3, 7, 1))
    assert path.read_text("utf-8") == text.replace("experimental-", "").replace("3.5.33", "3.7.1")


def test_what_cannot_be_changed_safely_is_left(tmp_path: Path) -> None:
    """It says what to write, and the file is as it was."""
    path = tmp_path / "inventory.yaml"
    text = HEAD.replace("version: '3.5.33'  # pinned", "version: >-\n  3.5.33")
    path.write_text(text, encoding="utf-8")
    with pytest.raises(Failed, match="could not be changed"):
        respell(path, Version(3, 7, 1))
    assert path.read_text("utf-8") == text
