"""`destroy --delete-data` leaves no copy of the data on the hosts, and deletes none that was not confirmed."""

import pytest

from etcdctl_remote import scripts
from etcdctl_remote.desired.host.identity import Identity
from etcdctl_remote.observed.host.file_state import PathState
from tests import exit_codes
from tests.shells import runs
from tests.simulation.endings import TYPED, deployed_site

BACKUP = "/var/backups/etcd-demo/demo-20261121T060000Z.db"
COPIES = {
    BACKUP: "",
    f"{BACKUP}.json": "",
    f"{BACKUP}.keep": "",
    "/var/lib/etcd.20261120T101010": Identity("demo", "1", "2", "n1").encode().decode(),
    "/var/lib/etcd/moved-aside.20261119T101010-undone": "",
}
NOT_OURS = {
    "/var/backups/etcd-demo/by-hand.db": "",
    "/var/lib/etcd.2026": "",
    "/var/lib/etcd.20250101T000000": Identity("other", "1", "2", "n1").encode().decode(),
}
"""By path, the identity in it."""


@pytest.fixture
def terminal(tmp_path, monkeypatch):
    terminal = deployed_site(tmp_path, monkeypatch)
    for path, identity in (COPIES | NOT_OURS).items():
        terminal.world.machines["n1"].paths[path] = PathState("file", text=identity.replace("\n", ""))
    return terminal


def left(terminal):
    return terminal.world.machines["n1"].paths.keys() & {*COPIES, *NOT_OURS}


@pytest.mark.slow
@pytest.mark.parametrize("after_plain_destroy", [False, True])
def test_a_script_must_allow_the_deletion_of_the_copies_that_the_plan_lists(terminal, after_plain_destroy):
    if after_plain_destroy:
        assert terminal.run_as_script("destroy --confirm demo").code == 0
    steps = len(terminal.world.done)
    refused = terminal.run_as_script("destroy --delete-data --confirm demo")
    assert (refused.code, len(terminal.world.done)) == (exit_codes.REFUSED, steps)
    assert "--allow deletes-backups" in refused.err
    assert left(terminal) == {*COPIES, *NOT_OURS}

    plan = terminal.must("destroy --delete-data -n").out
    assert all(path.rpartition("/")[2] in plan for path in COPIES if not path.startswith(f"{BACKUP}."))
    assert "are kept" not in plan.replace("log files are kept", "")

    assert terminal.run_as_script("destroy --delete-data --confirm demo --allow deletes-backups").code == 0
    assert left(terminal) == set(NOT_OURS)


@pytest.mark.slow
def test_the_typed_name_is_enough_and_a_killed_run_is_finished_by_the_next(terminal):
    moments = terminal.kill_points("destroy --delete-data")
    assert any(line.startswith(TYPED) for line in terminal.transcript)
    for moment in (moment for moment in moments if moment.title.startswith("after n1")):
        terminal.return_to(moment)
        terminal.must("destroy --delete-data")
        assert left(terminal) == set(NOT_OURS), moment.title


@runs("deploy/old_copies")
def test_the_script_lists_backups_and_folders_but_no_links(host, tmp_path):
    backup = tmp_path / "demo-20261121T060000Z.db"
    backup.touch()
    (tmp_path / "other-20261121T060000Z.db").touch()
    beside = tmp_path / "etcd.20261120T101010"
    within = tmp_path / "wal/moved-aside.20261119T101010"
    for folder in (beside, within):
        folder.mkdir(parents=True)
    (beside / "etcdctl-remote.identity").write_text("whose\n")
    (tmp_path / "etcd.20261118T101010").symlink_to(beside)

    answer = host.run("deploy/old_copies", tmp_path, "demo", tmp_path / "etcd", tmp_path / "wal")
    assert scripts.sections(answer.stdout) == {
        "backups": [str(backup)],
        "aside": [f"{beside}\twhose", f"{within}\t"],
    }
