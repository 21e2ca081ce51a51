"""How `recover` reads the survivors' logs, whose data it chooses, and which lost writes it reports.

A survivor is a host that still has its data. `survivor(node, index)` describes its raft log, which ends at that index, by
default in term 2. A `Choice` has all logs, and then the chosen one. In `world_after_loss`, only n1 has data.
"""

import tracemalloc
from dataclasses import replace
from pathlib import Path

import pytest

from etcdctl_remote.engine.rollout import apply
from etcdctl_remote.engine.session.user_interface import UserInterface
from etcdctl_remote.errors import Failed, Refused
from etcdctl_remote.features.backups.steps.recover import CrashesEtcd, SnapshotFromData, Unreadable
from etcdctl_remote.features.backups.surviving_logs import furthest, read_logs, require_log
from etcdctl_remote.features.recovery import from_survivor, recover
from etcdctl_remote.features.recovery.from_survivor import Choice, hint_next_best, loss_note
from etcdctl_remote.features.recovery.hints import UNDO_HINT, hint_on_failure
from etcdctl_remote.observed.host.unit_state import UnitConfig
from etcdctl_remote.observed.state import ClusterState, Data, HostState
from etcdctl_remote.plan.steps.snapshot import Incomplete
from etcdctl_remote.remote.host import Command
from tests.simulation.builders import desired_cluster
from tests.simulation.consent import unattended_consent
from tests.simulation.deployment import new_deployment
from tests.simulation.fake_hosts import (
    CannedHost,
    LocalHost,
    Take,
    command_result,
    fake_session,
)
from tests.unit.features.recovery.recover_plans import plan_from_logs, world_after_loss
from tests.unit.features.recovery.restore_plans import observe_for_restore, survivor
from tests.unit.observed.wal_records import Log


def test_survivor_with_the_newest_log_is_chosen_unless_a_node_is_named() -> None:
    """As in a Raft election, the later term wins, and then the higher index."""
    logs = {
        log.node: log
        for log in (
            survivor("n1", index=900),
            survivor("n2", index=20, term=3),
            survivor("n3", index=19, term=3),
        )
    }
    assert furthest(logs).node == "n2"
    assert require_log(logs, "n1").node == "n1"
    with pytest.raises(Refused, match="n4 has no readable data"):
        require_log(logs, "n4")


@pytest.mark.parametrize(
    ("why", "kind"),
    [
        ("fatal error: fault", Unreadable),
        ('{"level":"fatal","error":"walpb: crc mismatch: in file 0.wal"}', Unreadable),
        ("2026-12-20 18:59:28.582254 C | etcdmain: walpb: crc mismatch", Unreadable),
        ("panic: failed to delete member from store [recovered]", CrashesEtcd),
        ("panic: write member/snap/db: no space left on device", Incomplete),
        ("/var/lib/etcd has 5 KiB free, a copy takes 9 KiB", Incomplete),
    ],
)
def test_damaged_survivor_data_is_reported_as_damaged(tmp_path: Path, why: str, kind: type[Failed]) -> None:
    """The copy fails with the error text `why`. A crash of etcd means damaged data, but a lack of room does not."""
    step = SnapshotFromData(
        "n1",
        data="/var/lib/etcd",
        wal="",
        programs="/opt/etcd/v3.6.14",
        last="0.wal",
        tail=survivor("n1", index=9).tail,
        into=tmp_path / "recovered.db",
    )
    with pytest.raises(Failed) as caught:
        step.run(CannedHost("n1", {"copy": command_result(stderr=why, exit=1)}), lambda executed, total: None)  # type: ignore[arg-type]
    assert type(caught.value) is kind
    assert "C |" not in caught.value.message  # the prefix of etcd's log line is cut off
    assert ("n1: its data is damaged" in caught.value.message) == (kind is Unreadable)


def test_hint_after_damaged_data_names_the_next_best_survivor(tmp_path: Path) -> None:
    logs = {log.node: log for log in (survivor("n1", index=9), survivor("n2", index=7))}
    with (
        pytest.raises(Unreadable) as caught,
        hint_next_best(logs, logs["n1"]),
        hint_on_failure(UNDO_HINT),
    ):
        raise Unreadable("n1: its data is damaged")
    assert caught.value.hint.startswith("run `recover --node n2` to use the data of n2, up to entry 7;")
    assert caught.value.hint.endswith("or restore a backup with `restore --from latest`")

    # An entry that crashes etcd is in the other log too.
    with pytest.raises(CrashesEtcd) as crash, hint_next_best(logs, logs["n1"]):
        raise CrashesEtcd("n1: etcd crashes on a copy of its data")
    assert crash.value.hint.startswith("run `recover --salvage`")

    # There is no other survivor.
    with pytest.raises(Unreadable) as caught, hint_next_best({"n1": logs["n1"]}, logs["n1"]):
        raise Unreadable("n1: its data is damaged")
    assert caught.value.hint.startswith("run `recover --salvage`")


def test_loss_note_says_which_writes_may_be_lost(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    state = observe_for_restore(desired, world_after_loss(desired))
    only_n1 = Choice({"n1": survivor("n1", index=9)}, best=survivor("n1", index=9))
    assert loss_note(state, size=3, choice=only_n1) == (
        "any writes that the other 2 members acknowledged after entry 9 of n1 (2026-11-21 05:00:00 UTC) will be lost"
    )

    # The inventory has only n1 left.
    fewer = replace(desired, cluster=replace(desired.cluster, nodes=desired.cluster.nodes[:1]))
    alone = replace(state, hosts={"n1": state.hosts["n1"]})
    logs = {"n1": survivor("n1", index=9)}
    recovery = plan_from_logs(fewer, alone, logs)
    assert any(
        "n2 (https://10.0.0.2:2380), n3 (https://10.0.0.3:2380). Keep each one off" in note
        for note in recovery.note_texts
    )


def test_loss_note_names_the_nodes_that_have_newer_writes(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    state = observe_for_restore(desired, world_after_loss(desired))
    logs = {
        log.node: log for log in (survivor("n1", index=9), survivor("n2", index=30), survivor("n3", index=30))
    }
    assert loss_note(state, len(desired.cluster.nodes), Choice(logs, logs["n1"])) == (
        "writes after entry 9 of n1 (2026-11-21 05:00:00 UTC) will be lost, although they are still on n2 and n3 "
        "(log entries: 21); to keep them, run `recover --node n3`"
    )
    assert "any writes that the other" in loss_note(
        state, len(desired.cluster.nodes), Choice(logs, logs["n2"])
    )
    logs["n3"] = survivor("n3", index=8, term=3)
    assert " (log entries of the later term 3)" in loss_note(
        state, len(desired.cluster.nodes), Choice(logs, logs["n1"])
    )


def test_a_growing_log_of_another_history_never_outranks_the_chosen_one(tmp_path, monkeypatch):
    """n1's log gets a later term after the plan. That stops the task, unless n1 is known to have unrelated data.

    This happens to members that have started empty: they elect a new leader while they stop.
    """
    deployment = new_deployment(tmp_path)
    state = deployment.world.observe()
    planned_logs = {"n1": survivor("n1", index=5), "n3": survivor("n3", index=30)}
    monkeypatch.setattr(
        from_survivor, "read_logs", lambda *args: {**planned_logs, "n1": survivor("n1", index=6, term=3)}
    )
    choice = Choice(planned_logs, planned_logs["n3"], named=True)
    with pytest.raises(Failed, match="the log of n1 has grown"):
        from_survivor._recheck_choice(deployment.session(), state, choice)
    choice = replace(choice, of_other_histories=["n1"])  # n1 belongs to another history
    assert from_survivor._recheck_choice(deployment.session(), state, choice).node == "n3"
    assert loss_note(state, size=3, choice=choice).endswith("loses the writes that only n1 took")


def test_plan_reports_the_loss_for_the_named_node(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    deployment = new_deployment(tmp_path)
    deployment.world.stop_all()
    monkeypatch.setattr(
        recover, "read_logs", lambda *args: {"n1": survivor("n1", index=9), "n2": survivor("n2", index=30)}
    )
    recovery = recover.recover(deployment.session(), unattended_consent([], dry_run=True), tmp_path, "n1")
    assert any(
        note.startswith("writes after entry 9 of n1") and "although they are still on n2 (" in note
        for note in recovery.note_texts
    )


@pytest.mark.parametrize("has_wal_dir", [False, True])
def test_wal_is_read_from_its_directory_and_a_missing_wal_is_reported(
    tmp_path: Path, has_wal_dir: bool
) -> None:
    place = tmp_path / ("log" if has_wal_dir else "data/member") / "wal"
    place.mkdir(parents=True)
    for name in ("data", "none"):
        (tmp_path / name).mkdir(exist_ok=True)
    before = Log().entry(term=2, index=1).entry(term=2, index=2)
    (place / "0.wal").write_bytes(before.file)
    # The last file has no entry.
    (place / "1.wal").write_bytes(Log(before.crc).state(term=2, vote=0, commit=1).file)
    config = UnitConfig(
        data=str(tmp_path / "data"),
        wal=str(tmp_path / "log") if has_wal_dir else "",
        config="",
        etcdctl="",
        endpoint="",
    )
    with_data = HostState("n1", installed=config, data=Data.MEMBER)
    state = ClusterState(
        {
            "n1": with_data,
            "n2": replace(with_data, node="n2", installed=replace(config, data=f"{tmp_path}/none", wal="")),
            "n3": HostState("n3"),
        }
    )
    messages: list[str] = []
    session = replace(
        fake_session(LocalHost("n1"), LocalHost("n2"), LocalHost("n3")),
        ui=UserInterface(tell=messages.append),
    )

    # n1 has the log, n2 has a data directory without one, and n3 has no etcd.
    logs = read_logs(session, state)
    assert {name: (log.tail.index, log.last_file_name) for name, log in logs.items()} == {"n1": (2, "1.wal")}
    assert len(messages) == 1
    assert "n2" in messages[0]
    assert f"there is no log in {tmp_path}/none/member/wal" in messages[0]


@pytest.mark.parametrize("endless_stream", ["out", "err"])
def test_endless_log_output_is_reported_without_filling_memory(tmp_path: Path, endless_stream: str) -> None:
    class Endless(CannedHost):
        """A host that sends 1000 MiB on standard output or standard error."""

        def stream(self, command: Command, stdin: object, out: Take, err: Take) -> int:
            for _ in range(1000):
                (out if endless_stream == "out" else err)(b"x" * (1 << 20))
            return 1

    config = UnitConfig(data=str(tmp_path), wal="", config="", etcdctl="", endpoint="")
    messages: list[str] = []
    session = replace(fake_session(Endless("n1")), ui=UserInterface(tell=messages.append))
    tracemalloc.start()
    assert not read_logs(session, ClusterState({"n1": HostState("n1", installed=config, data=Data.MEMBER)}))
    _, peak_bytes = tracemalloc.get_traced_memory()
    tracemalloc.stop()
    assert len(messages) == 1
    assert len(messages[0]) < 4000
    assert peak_bytes < 16 << 20


def test_unreadable_log_is_refused_unless_a_node_is_named(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """That log may be the newest, so no other is chosen silently. A named node is used without it."""
    deployment = new_deployment(tmp_path, size=5)
    for name in ("n3", "n4", "n5"):
        deployment.world.stop(name)
        deployment.world.machines[name].log = None
    # n1 and n2 have data, but only n1's log can be read.
    monkeypatch.setattr(recover, "read_logs", lambda session, state: {"n1": survivor("n1", index=9)})
    monkeypatch.setattr(apply, "acquire_archives", lambda *args: {})
    with pytest.raises(
        Refused, match=r"^the log of n2 could not be read, and it may have the newest"
    ) as caught:
        recover.recover(deployment.session(), unattended_consent([], dry_run=True), tmp_path)
    assert "`sudo chown -R --reference=/var/lib/etcd /var/lib/etcd/member`" in caught.value.hint
    recovery = recover.recover(deployment.session(), unattended_consent([], dry_run=True), tmp_path, "n1")
    assert "n2: its log could not be read" in recovery.note_texts
