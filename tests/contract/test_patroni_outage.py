"""Patroni's pause around an outage, in a real etcd. A fake Patroni acts whenever the task waits.

Without etcd, Patroni demotes PostgreSQL's primary. So before it stops etcd, a task sets `pause` in Patroni's `config`
key and writes a *record* that the pause is ours. It ends the pause once the primary has renewed the leader key's lease.
A *scope* is one Patroni cluster: the keys below one prefix.
"""

import json
from contextlib import closing
from dataclasses import dataclass, field, replace

import pytest

from etcdctl_remote.engine.change import ChangeRun
from etcdctl_remote.engine.session.contact import Contact
from etcdctl_remote.engine.session.session import Session
from etcdctl_remote.engine.session.user_interface import UserInterface
from etcdctl_remote.errors import Refused
from etcdctl_remote.etcd.api.grpc import Grpc
from etcdctl_remote.features.adoption.steps import EndRecord
from etcdctl_remote.features.auth.steps import ChangeAuth
from etcdctl_remote.features.patroni import outage_pause, patroni, resume
from etcdctl_remote.features.patroni.part import PatroniPart
from etcdctl_remote.features.patroni.record import read_records
from etcdctl_remote.features.unfinished.in_etcd import has_our_pause
from etcdctl_remote.observed.data.keys import to_base64
from etcdctl_remote.plan.events import Waiting
from etcdctl_remote.plan.permit import permit_for_steps
from etcdctl_remote.plan.quorum_gate import Risk
from etcdctl_remote.plan.step import Plan, Stage
from etcdctl_remote.plan.steps.node import RestartEtcd
from etcdctl_remote.remote.fleet import Fleet
from tests.contract.plain_member import running_etcd, wait_for_leader
from tests.contract.tls_member import LoopbackHost
from tests.lab.archives import FOR_TESTS
from tests.simulation.cluster import Crash
from tests.simulation.consent import unattended_consent
from tests.unit.desired.inventories import parse_inventory
from tests.unit.features.patroni.patroni_keys import PREFIX, keys, member
from tests.waiting import PATIENCE

pytestmark = [pytest.mark.contract, pytest.mark.slow]

CONFIG = {"loop_wait": 1, "retry_timeout": 1}
LEASE = 7  # the ID of the leader key's lease
STEPS = (RestartEtcd("n1"),)
RESTART = Plan("restart", (Stage("Restart n1", STEPS, permit_for_steps(STEPS, accepted=[Risk.OUTAGE])),))


@dataclass
class Cluster:
    """One etcd, and the two fake Patronis `a` and `b` that use it."""

    port: int
    # The role of each Patroni that reaches etcd.
    connected: dict = field(default_factory=lambda: {"a": "primary", "b": "replica"})
    warnings: list = field(default_factory=list)
    scope_in_outage: object = None
    """The state of the scope at the time when the member would have stopped."""

    def connect(self, *where):
        """Connect to the one etcd. This replaces functions whose arguments say which member to reach."""
        return Grpc(LoopbackHost().dial("127.0.0.1", self.port, PATIENCE), None, "127.0.0.1", PATIENCE)

    def ask(self, path, **body):
        with closing(self.connect()) as etcd:
            return etcd.ask(f"/v3/{path}", body)

    def put(self, name, value, lease=0):
        self.ask(
            "kv/put", key=to_base64(PREFIX + name.encode()), value=to_base64(value.encode()), lease=lease
        )

    @property
    def scope(self):
        return patroni.require_scopes(self.session)[PREFIX]

    @property
    def session(self):
        def report_when_waiting(event):
            if isinstance(event, Waiting):
                self.report()

        ui = UserInterface(warn=self.warnings.append, listen=report_when_waiting)
        return Session(parse_inventory(), Fleet({}), None, ui)

    def report(self):
        """Act as the connected Patronis: each reports its role and the pause, and `a` renews the leader's lease."""
        for name, role in self.connected.items():
            self.put(f"members/{name}", json.dumps(member(role, pause=self.scope.paused)))
        if "a" in self.connected:
            self.ask("lease/keepalive", ID=LEASE)

    def run(self, plan=RESTART, *, error=None, dry_run=False, revives=False, after_question=lambda: None):
        """Run a task that pauses and resumes Patroni around `plan`, but execute no step of the plan.

        `error` is raised at the time of the outage; a `Crash` stands for a kill. `revives` marks a task that brings
        a stopped cluster back, such as `start`. `after_question` is called when the operator has agreed.
        """

        def operation(session, consent):
            if consent.obtain(plan):
                after_question()
                for stage in plan.stages:
                    session.guards.before_stage(stage)
            self.scope_in_outage = self.scope
            if error:
                raise error
            return plan

        session = self.session
        consent = unattended_consent([], confirm="demo", dry_run=dry_run)
        return ChangeRun(session, consent, [PatroniPart(session, revives=revives)]).run_in_order(operation)


@pytest.fixture
def cluster(programs, tmp_path, monkeypatch):
    with running_etcd(programs(FOR_TESTS[0]), tmp_path / "data") as (process, client):
        assert wait_for_leader(process, client)
        cluster = Cluster(int(client.rpartition(":")[2]))
        for module in (patroni, outage_pause):
            monkeypatch.setattr(module, "serving_members", lambda session: ["n1"])
        monkeypatch.setattr(patroni.admin, "connect_as_node", cluster.connect)
        cluster.ask("lease/grant", ID=LEASE, TTL=600)
        cluster.put("config", json.dumps(CONFIG))
        cluster.put("initialize", "7")
        cluster.put("leader", "a", lease=LEASE)
        cluster.report()
        yield cluster


def test_all_members_know_the_pause_before_the_outage_and_nothing_is_left_after_it(cluster):
    cluster.put("config", "{}")
    assert not cluster.run().incomplete
    assert [report["pause"] for report in cluster.scope_in_outage.members.values()] == [True, True]
    assert cluster.scope.config == {}
    assert patroni.ask(cluster.session, read_records) == {}
    assert cluster.warnings == []


@pytest.mark.parametrize("other_scope", [False, True])
def test_a_patroni_that_starts_while_the_plan_waits_is_paused(cluster, other_scope):
    # Remove all of Patroni's keys, so that the plan finds none.
    cluster.ask("kv/deleterange", key=to_base64(PREFIX), range_end=to_base64(PREFIX + b"~"))
    if other_scope:  # the keys of another Patroni cluster, which has no members
        for pair in keys({}, b"/other/stopped/"):
            cluster.ask("kv/put", key=to_base64(pair.key), value=to_base64(pair.value))

    def start_patroni():
        cluster.put("config", json.dumps(CONFIG))
        cluster.put("initialize", "7")
        cluster.put("leader", "a", lease=LEASE)
        cluster.report()

    assert not cluster.run(after_question=start_patroni).incomplete
    assert cluster.scope_in_outage.paused
    assert cluster.scope.config == CONFIG


def test_a_dry_run_only_announces_the_pause(cluster):
    (note,) = cluster.run(dry_run=True).note_texts
    assert note.startswith("Patroni at /service/sql/ is paused before")
    assert not cluster.scope_in_outage.paused


def test_a_pause_that_the_operator_sets_at_the_same_time_stays(cluster, monkeypatch):
    """The operator's pause arrives at the moment when the task would write its record."""
    monkeypatch.setattr(
        outage_pause, "write_record", lambda *arguments: cluster.put("config", '{"pause": true}')
    )
    assert not cluster.run().incomplete
    assert cluster.scope.config == {"pause": True}


def test_a_failover_that_is_under_way_is_not_paused(cluster):
    cluster.ask("lease/revoke", ID=LEASE)  # the leader key goes with its lease
    cluster.run()
    assert not cluster.scope_in_outage.paused


def test_a_full_database_does_not_hold_up_the_task(cluster):
    cluster.ask("maintenance/alarm", action=1, memberID=1, alarm=1)  # activate NOSPACE
    assert not cluster.run().incomplete
    assert "space exceeded" in cluster.warnings[0]


def test_a_task_that_is_refused_half_way_ends_its_pause(cluster):
    with pytest.raises(Refused):
        cluster.run(error=Refused("the safety check says no"))
    assert cluster.scope_in_outage.paused
    assert cluster.scope.config == CONFIG


@pytest.mark.parametrize("killed_before", [False, True])
def test_the_undo_of_an_adoption_ends_the_pause_while_our_user_exists(cluster, killed_before):
    deletion = ChangeAuth("n1", "delete our user", (), cluster.connect)
    cleanup = Plan("undo", (Stage("Delete our user", (deletion,)), Stage("Remove", (EndRecord("n1", ""),))))
    if killed_before:
        with pytest.raises(Crash):
            cluster.run(error=Crash())
    assert not cluster.run(cleanup if killed_before else RESTART.then(cleanup)).incomplete
    assert cluster.scope_in_outage.config == CONFIG  # as seen after the last stage, before the task's end


def test_a_rerun_with_nothing_to_do_ends_the_pause_of_a_killed_task(cluster):
    with pytest.raises(Crash):
        cluster.run(error=Crash())
    (advice,) = resume.still_paused(cluster.session)
    assert "a is the primary; run `start`" in advice.sentence
    cluster.run(Plan("deploy"))
    assert cluster.scope.config == CONFIG


def test_the_pause_stays_if_only_the_old_keys_of_the_primary_are_left(cluster, monkeypatch):
    # The task waits for PROMOTION_SECONDS plus three of Patroni's cycles, which take 2 s each here. That leaves 3 s.
    monkeypatch.setattr(resume, "PROMOTION_SECONDS", -3.0)
    del cluster.connected["a"]
    assert cluster.run().incomplete
    assert "no answer from a" in cluster.warnings[0]
    assert cluster.scope.paused


def test_the_end_of_any_task_finds_the_record_over_grpc(cluster):
    session = replace(
        cluster.session, fleet=Fleet({"n1": LoopbackHost()}), contact=Contact(connections=cluster)
    )
    assert not has_our_pause(session)
    with pytest.raises(Crash):
        cluster.run(error=Crash())
    assert has_our_pause(session)


def test_a_dry_run_of_start_announces_the_promotion_and_the_end_of_the_pause(cluster):
    with pytest.raises(Crash):
        cluster.run(error=Crash())
    (note,) = cluster.run(Plan("start"), dry_run=True, revives=True).note_texts
    assert note == "this task ends the pause of Patroni at /service/sql/, whose primary is a"

    # The primary has stepped down meanwhile.
    cluster.connected["a"] = "replica"
    cluster.report()
    cluster.ask("lease/revoke", ID=LEASE)
    (note,) = cluster.run(Plan("start"), dry_run=True, revives=True).note_texts
    assert "promotes the last primary, a," in note
    assert cluster.scope.paused
