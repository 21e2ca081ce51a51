"""The log of unfinished work in the hosts' records. Hosts are local directories, so the scripts really run."""

import json
import subprocess
from dataclasses import replace

import pytest

from etcdctl_remote.engine.session.deploy_policy import DEPLOY
from etcdctl_remote.engine.session.task_policy import read_policy, upkeep_policy
from etcdctl_remote.features.team.taking_over import takes_over
from etcdctl_remote.values.ending import Ending
from tests import released
from tests.shells import runs
from tests.unit.features.team.team import NODES, OperatorFolder, deploy_as_released, deployed_folder

STATUS = read_policy("status")
RESTART = upkeep_policy("restart", Ending("restart"))


class Killed(Exception):
    pass


@pytest.fixture
def folder(tmp_path):
    return deployed_folder(tmp_path)


def begin(folder, policy=DEPLOY, hosts=NODES):
    with pytest.raises(Killed), folder.recording_change(policy, hosts) as session:  # noqa: PT012
        session.guards.record_change()
        raise Killed


def complete(folder, policy=DEPLOY, hosts=NODES):
    with folder.recording_change(policy, hosts) as session:
        session.guards.record_change()


def unfinished(folder, hosts=NODES):
    return [work.by.task for work in folder.session(STATUS, hosts).records.unfinished]


@runs("record/read", "team/write")
def test_work_stays_until_one_host_has_its_end(folder):
    begin(folder)
    complete(folder, RESTART)
    assert unfinished(folder) == ["deploy"]
    complete(folder, hosts=["n1", "n2"])
    assert (unfinished(folder, ["n2", "n3"]), unfinished(folder, ["n3"])) == ([], ["deploy"])


def test_a_host_that_missed_the_beginning_has_no_end(folder):
    begin(folder, hosts=["n1", "n2"])
    assert unfinished(folder, ["n2", "n3"]) == ["deploy"]


def test_a_run_with_nothing_to_do_ends_the_work_and_keeps_the_last_change(folder):
    begin(folder)
    last = folder.session().records.last
    with folder.recording_change():
        pass
    assert (unfinished(folder), folder.session().records.last) == ([], last)


def test_killed_runs_of_one_task_do_not_pile_up(folder):
    for policy in (DEPLOY, RESTART, DEPLOY, RESTART):
        begin(folder, policy)
    assert unfinished(folder) == ["deploy", "restart"]


@runs("record/read")
def test_a_task_is_running_only_while_its_process_has_the_lock_open(folder):
    begin(folder)
    lock = folder.node_file("n2", "/run/etcdctl-remote.lock")
    lock.parent.mkdir()
    holding = ["sh", "-c", 'exec 9<>"$1"; echo; read -r _', "sh", lock]
    with subprocess.Popen(holding, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
        holder.stdout.readline()
        lock.write_text(f"{json.dumps({'who': 'ann@laptop', 'task': 'deploy'})}\n{holder.pid}\n\n")
        records = folder.session(STATUS).records
        assert (records.running.who, records.unfinished) == ("ann@laptop", [])
    assert unfinished(folder) == ["deploy"]


@pytest.mark.parametrize(
    "forged",
    [
        {"task": "etcdctl", "flags": []},
        {"task": "reboot", "flags": [["run", "rm -r /srv"]]},
        {"task": "destroy", "flags": [["confirm", "demo"]]},
        {"task": "restart", "flags": [["node", "n1` and `destroy"]]},
    ],
)
def test_a_command_that_no_task_records_is_not_advised(folder, forged):
    begin(folder, hosts=["n1"])
    folder.edit_record("n1", lambda record: record["work"]["unfinished"][0].update(ending=forged))
    assert unfinished(folder) == []
    assert folder.session().records.hosts["n1"].record is not None


@pytest.mark.slow
def test_a_record_of_a_released_version_counts_as_ended(tmp_path):
    source = released.unpack_sources("0.7.0", tmp_path / "source")  # the last with such records
    folder = OperatorFolder(tmp_path / "a")
    deploy_as_released(source, folder)
    assert '"work"' not in folder.node_file("n1").read_text()

    session = folder.session()
    assert (session.records.last.by.task, session.records.last.store.number) == ("deploy", 1)
    assert (session.records.unfinished, session.access.outdated_parts) == ([], {})
    begin(folder, RESTART)
    assert unfinished(folder) == ["restart"]
    assert folder.session().records.last.store == session.records.last.store


@pytest.mark.parametrize(
    ("later", "earlier", "expected"),
    [
        (Ending.of("restart"), Ending.of("restart", node=["n1"]), True),
        (Ending.of("restart", node=["n1"]), Ending.of("restart"), False),
        (Ending.of("reboot"), Ending.of("reboot", run=True), False),
        (Ending.of("rotate-certs"), Ending.of("rotate-certs", force=True), False),
        (Ending.of("rotate-certs", force=True), Ending.of("rotate-certs", ca=True), False),
        (Ending.of("downgrade", to="3.5"), Ending.of("upgrade", to="3.6.18"), True),
        (Ending.of("add-node", name=["n4"]), Ending.of("replace-node", name="n3", with_="n4"), False),
        (Ending.of("add-node", name=["n3"]), Ending.of("replace-node", name="n3", with_="n4"), True),
        (Ending.of("restore", prefix=["/b"]), Ending.of("restore", prefix=["/a"]), False),
    ],
    ids=str,
)
def test_a_later_run_takes_over_only_the_work_that_it_finishes_or_gives_up(later, earlier, expected):
    assert takes_over(replace(RESTART, task=later.task, ending=later), earlier) is expected


@pytest.mark.parametrize("has_command", [False, True])
def test_start_gives_up_a_reboot_only_if_its_command_may_be_unwanted(has_command):
    start = replace(RESTART, task="start", ending=None)
    assert takes_over(start, Ending.of("reboot", run=has_command)) is has_command
