"""Every command that is advised for an attached cluster is allowed there.

An *attached* cluster was installed by someone else, so some of our tasks refuse it. A *remedy* is one kind of advice, and
a *wording* phrases it for a cluster; `OURS` is the wording for clusters that we manage. `kind` is a key of `RUNNERS`.
"""

import json
import re
from dataclasses import replace
from itertools import product

import pytest

from etcdctl_remote.errors import Refused
from etcdctl_remote.features.compare import comparison
from etcdctl_remote.features.deploy.start_stop import plan_start
from etcdctl_remote.features.status.report import status
from etcdctl_remote.observed.diagnosis.examine import failure_in
from etcdctl_remote.observed.diagnosis.faults import diagnose
from etcdctl_remote.observed.diagnosis.remedies import OURS, Remedy, wording_of
from etcdctl_remote.observed.host.file_state import Disk
from etcdctl_remote.observed.host.unit_state import UnitConfig, UnitState
from etcdctl_remote.observed.state import ClusterState, Data
from etcdctl_remote.plan import quorum_gate
from etcdctl_remote.remote.runners import KUBEADM_ETCD, Container, Unit
from tests.attached_commands import refused_commands
from tests.simulation.builders import deployed_world, desired_cluster

# What runs the members, and their data directory.
RUNNERS = {
    "unit": (Unit("theirs.service"), "/data"),
    "kubeadm": (KUBEADM_ETCD, "/data"),
    "container": (Container("podman", "store"), "/data"),
    "k3s": (Unit("k3s.service"), "/var/lib/rancher/k3s/server/db/etcd"),
}
# A value for every placeholder in the texts of the remedies.
VALUES = dict.fromkeys(("version", "settings"), "x")


def as_silent(host, **unit):
    """Return the host with an etcd that runs but does not answer. `unit` replaces fields of its unit's state."""
    return replace(host, endpoint=None, members=None, unit=replace(host.unit, **unit))


def as_stopped(host, **unit):
    return replace(as_silent(host), unit=UnitState(**unit))


def as_crashed(host, line):
    """Return the host with an etcd that has exited after logging `line`. Only systemd adds a line of its own."""
    lines = [line, "Failed with result"] if isinstance(host.installed.runner, Unit) else [line]
    journal = [json.dumps({"MESSAGE": each}) for each in lines]
    return replace(as_stopped(host), failure=failure_in(as_stopped(host), journal))


# Each turns a healthy host into one with that fault. An unreachable host is None.
FAULTS = {
    "none": lambda host: host,
    "unreachable": lambda host: None,
    "stopped": as_stopped,
    "silent": as_silent,
    "starting": lambda host: as_silent(host, active="activating"),
    "frozen": lambda host: as_silent(host, frozen="signal"),
    "masked": lambda host: as_stopped(host, enabled="masked"),
    "disabled": lambda host: replace(host, unit=replace(host.unit, enabled="disabled")),
    "full": lambda host: replace(as_stopped(host), disk=Disk("/", size=1 << 30, free=0)),
    "emptied": lambda host: replace(as_stopped(host), data=Data.EMPTY, marker=None, ids_in_log=None),
    "runs emptied": lambda host: replace(host, data=Data.EMPTY, marker=None, ids_in_log=None),
    "other data": lambda host: replace(as_stopped(host), marker=None, ids_in_log=(7, 7)),
    "damaged": lambda host: as_crashed(host, "panic: walpb: crc mismatch"),
    "wrong flag": lambda host: as_crashed(host, "flag provided but not defined: -nope"),
    "older": lambda host: replace(host, endpoint=replace(host.endpoint, version="3.5.1")),
}
# Each gives the entries that replace the last one of the member list.
MEMBER_LIST_CHANGES = {
    "learner": lambda last: [replace(last, learner=True)],
    "unstarted": lambda last: [replace(last, name="", client_urls=())],
    "removed": lambda last: [],
    "unknown member": lambda last: [last, replace(last, id=9, name="x", peer_urls=("https://x:2380",))],
}


@pytest.fixture(scope="module")
def healthy(tmp_path_factory):
    """Return an attached cluster of three, and its healthy state."""
    desired = desired_cluster(tmp_path_factory.mktemp("cluster"))
    return replace(desired.cluster, managed=False), deployed_world(desired).observe()


def with_faults(state, kind, *faults):
    """Give n1, n2 and n3 one of the `FAULTS` each, as members that are attached and run by one of the `RUNNERS`."""
    runner, data = RUNNERS[kind]
    # Any `connect` marks a member as attached. `by_hand`: only its owner stops and starts it.
    config = UnitConfig(
        data=data,
        wal="",
        config="",
        etcdctl="",
        endpoint="",
        runner=runner,
        connect=print,
        by_hand=kind == "k3s",
    )
    observed = {
        name: FAULTS[fault](replace(host, installed=config))
        for (name, host), fault in zip(state.hosts.items(), faults, strict=True)
    }
    hosts = {name: host for name, host in observed.items() if host}
    if sum(bool(host.endpoint) for host in hosts.values()) < 2:  # no quorum
        hosts = {name: without_leader(host) for name, host in hosts.items()}
    return ClusterState(hosts, dict.fromkeys(observed.keys() - hosts.keys(), "no answer"))


def without_leader(host):
    return replace(host, members=None, endpoint=host.endpoint and replace(host.endpoint, leader=0))


def with_members(state, members):
    """Give this member list to every host that reports one."""
    hosts = {name: replace(host, members=host.members and members) for name, host in state.hosts.items()}
    return replace(state, hosts=hosts)


def advice(cluster, state):
    """Yield what `status` and `members` advise, and the gate's refusals of every act on n3."""
    yield from status(cluster, state, cert_days={"n1": 3}).advice
    yield from (each.finding.sentence for each in diagnose(cluster, state))
    yield from refusals(state)


def refusals(state):
    for act in quorum_gate.Act:
        yield from quorum_gate.may([quorum_gate.Intent(act, "n3")], state).refusals


def assert_allowed(kind, lines):
    """Assert that no line has a command, or a word about managed clusters, that does not apply to this kind of runner."""
    for line in lines:
        assert refused_commands(line) == [], line
        assert not re.search("blank host|etcd.service|`settings", line), line
        if kind == "container":
            assert "`replace-node" not in line, line
        if kind == "k3s":
            assert not re.search("`(start|restart|replace-node)", line), line


def test_remedies_for_managed_clusters_would_be_refused_on_an_attached_one():
    for remedy in (
        OURS.start_edited(),
        OURS.stop(),
        OURS.read_keys("n1", "x"),
        OURS.say(Remedy.UPGRADE, **VALUES),
    ):
        assert refused_commands(str(remedy))


@pytest.mark.parametrize("kind", RUNNERS)
def test_every_remedy(healthy, kind):
    cluster, state = healthy
    wording = wording_of(cluster, with_faults(state, kind, "none", "none", "stopped"))
    assert_allowed(kind, (wording.say(remedy, **VALUES) for remedy in Remedy))
    assert_allowed(kind, map(str, (wording.stop(), wording.read_keys("n1", "x"))))
    about_nodes = ("", "n1", "n3")  # no node, a running one, and a stopped one
    fixes = (wording.start, wording.start_edited, wording.restart, wording.replace, wording.promote)
    assert_allowed(kind, (str(fix(node)) for fix, node in product(fixes, about_nodes)))


@pytest.mark.slow
@pytest.mark.parametrize("kind", RUNNERS)
def test_faults_of_hosts(healthy, kind):
    cluster, state = healthy
    for n1, n2, n3 in product(("none", "stopped", "emptied"), FAULTS, FAULTS):
        faulty = with_faults(state, kind, n1, n2, n3)
        # The followers are alike, so swapping their faults changes only what the gate says about n3.
        assert_allowed(kind, advice(cluster, faulty) if n2 <= n3 else refusals(faulty))


@pytest.mark.parametrize("kind", RUNNERS)
def test_faults_of_the_member_list(healthy, kind):
    cluster, state = healthy
    *others, last = state.members
    for fault, change in product(FAULTS, MEMBER_LIST_CHANGES.values()):
        with_fault = with_faults(state, kind, "none", "none", fault)
        assert_allowed(kind, advice(cluster, with_members(with_fault, (*others, *change(last)))))
    # A member list in which only n3 is left.
    assert_allowed(kind, advice(cluster, with_members(with_faults(state, kind, *["none"] * 3), (last,))))


def test_the_notes_and_refusals_of_start(healthy):
    cluster, state = healthy
    for faults in product(("none", "emptied"), FAULTS, FAULTS):
        try:
            lines = plan_start(cluster, with_faults(state, "unit", *faults)).note_texts
        except Refused as refusal:
            lines = (refusal.hint, *refusal.hosts.values())
        assert_allowed("unit", lines)


@pytest.mark.parametrize("kind", RUNNERS)
def test_members_with_different_data(healthy, kind):
    cluster, state = healthy
    wording = wording_of(cluster, with_faults(state, kind, "none", "none", "none"))
    # Each group of nodes has the same data. n3 differs from a minority or a majority, and n2 serves or does not.
    for first_group, serving in product((("n1",), ("n1", "n2")), ({"n1", "n3"}, {"n1", "n2", "n3"})):
        compared = comparison.Comparison(
            "demo", voter_count=3, groups=(first_group, ("n3",)), serving=serving, wording=wording
        )
        assert_allowed(kind, [comparison.advise(compared)])


@pytest.mark.parametrize(
    ("kind", "fault", "code", "command"),
    [
        ("unit", "stopped", "unhealthy", "`start`"),
        ("unit", "emptied", "data-lost", "`replace-node --name n3`"),
        ("unit", "silent", "unhealthy", "`restart --node n3`"),
        ("unit", "frozen", "frozen", "`sudo kill -CONT"),
        ("unit", "disabled", "unit-disabled", "`sudo systemctl enable theirs.service`"),
        ("unit", "unreachable", "unreachable", "`remove-node --name n3`"),
        ("kubeadm", "damaged", "data-lost", "`replace-node --name n3`"),
        ("kubeadm", "wrong flag", "unhealthy", "does not support the flag --nope"),
        ("container", "stopped", "unhealthy", "`start`"),
        ("unit", "other data", "wrong-data", "`replace-node --name n3` to move this data aside"),
        ("container", "other data", "wrong-data", "`remove-node --name n3`"),
        ("k3s", "emptied", "data-lost", "`remove-node --name n3`"),
    ],
)
def test_one_fault_gets_one_line_with_its_code(healthy, kind, fault, code, command):
    cluster, state = healthy
    (line,) = status(cluster, with_faults(state, kind, "none", "none", fault), cert_days={}).advice
    assert line.code == code
    assert command in line


@pytest.mark.parametrize("fault", FAULTS)
def test_a_fault_has_the_same_code_on_managed_and_attached_clusters(healthy, fault):
    cluster, state = healthy
    attached = with_faults(state, "unit", "none", "none", fault)
    own_hosts = {
        name: replace(host, installed=state.hosts[name].installed) for name, host in attached.hosts.items()
    }

    def codes(cluster, state):
        return [each.finding.code for each in diagnose(cluster, state)]

    assert codes(replace(cluster, managed=True), replace(attached, hosts=own_hosts)) == codes(
        cluster, attached
    )


def test_an_emptied_member_is_never_started_by_hand(healthy):
    cluster, state = healthy
    text = " ".join(advice(cluster, with_faults(state, "k3s", "stopped", "stopped", "emptied")))
    assert set(re.findall(r"k3s.service` on (n\d)", text)) == {"n1", "n2"}


def test_the_data_of_a_removed_member_does_not_count_towards_a_quorum(healthy):
    cluster, before = healthy
    state = with_faults(before, "unit", "stopped", "emptied", "none")
    assert "`start`" in status(cluster, state, cert_days={}).advice[0]

    # n3 knows that n1 was removed.
    survivor = replace(state.hosts["n3"], own_members=tuple(m for m in before.members if m.name != "n1"))
    state = replace(state, hosts={**state.hosts, "n3": survivor})
    assert "`recover`" in status(cluster, state, cert_days={}).advice[0]


@pytest.mark.parametrize("kind", RUNNERS)
@pytest.mark.parametrize("fault", ["wrong flag", "full"])
def test_a_cluster_that_may_be_new_is_told_what_keeps_it_from_starting(healthy, kind, fault):
    cluster, before = healthy
    state = with_faults(before, kind, fault, fault, fault)
    blank = {"data": Data.ABSENT, "marker": None, "ids_in_log": None}
    state = replace(state, hosts={name: replace(host, **blank) for name, host in state.hosts.items()})

    never_ran = status(replace(cluster, cluster_id=None), state, cert_days={}).advice
    outage = never_ran[-1 if fault == "wrong flag" else 0]  # it follows the causes of failed starts
    assert "If this cluster has ever served, start nothing" in outage
    # If starts have failed, only their own findings have a fix.
    assert ("If it is new, fix what keeps n1, n2, n3 from running" in outage) == (fault == "full")
    assert "`restore" not in " ".join(never_ran)
    assert "not lost" not in " ".join(never_ran)
    # A cluster with a known ID has run, so its data is lost.
    has_run = status(replace(cluster, cluster_id=7), state, cert_days={}).advice
    (outage,) = (line for line in has_run if line.code == "no-quorum")
    assert "`restore --from latest`" in outage


@pytest.mark.parametrize(("result", "code"), [("success", "never-started"), ("signal", "unhealthy")])
def test_an_unstarted_member_is_judged_by_its_last_exit_only_if_nobody_has_stopped_it(healthy, result, code):
    """A restore may have killed its former etcd. If its disk is lost afterwards, `start` would leave it out."""
    cluster, state = healthy
    state = with_faults(state, "unit", "none", "none", "emptied")
    *others, last = state.members
    state = with_members(state, (*others, *MEMBER_LIST_CHANGES["unstarted"](last)))
    killed = as_crashed(state.hosts["n3"], "Main process exited, code=killed, status=9/KILL")
    killed = replace(killed, unit=replace(killed.unit, result=result))
    state = replace(state, hosts={**state.hosts, "n3": killed})
    assert [line.code for line in status(cluster, state, cert_days={}).advice] == [code]
