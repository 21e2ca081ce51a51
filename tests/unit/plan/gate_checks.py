"""Checks of the gate's verdicts, and of how it reads an observation. They run on the gate and on its mutants."""

import itertools
from collections.abc import Callable
from dataclasses import replace
from typing import Any

from etcdctl_remote.observed.host.file_state import Marker
from etcdctl_remote.observed.host.unit_state import UnitState
from etcdctl_remote.observed.member.member_state import Member, Served, Wire
from etcdctl_remote.observed.state import ClusterState
from tests.unit.plan.clusters import CLUSTER, Voter, cluster_state, with_unreachable
from tests.unit.plan.gate_model import ACTS, BEHIND, Case, Gate, actual_verdict, agrees, cases, cut_link_cases

# -- verdicts ----------------------------------------------------------------------------------

ALONE = "without n0, only 1 of 3 voters would be available, but a quorum needs 2"
LONELY = "without n0, only 1 of 2 voters would be available, but a quorum needs 2"
GHOST = "n1 is a voter but is not in the inventory: add it there, or run `remove-node --name n1`"
UNSTARTED = "n1 is a voter that never started: run `remove-node --name n1`, or start it"
SILENT = "n0 does not respond: start it first with `add-node`, or see `logs --node n0`"
LOST = "the cluster has no quorum (no member answers a linearizable read): run `start`, or see `status`"
REFUSALS: tuple[tuple[str, tuple[str, ...], str], ...] = (
    ("restart", ("steady", "dead", "steady"), f"{ALONE} (n1 does not respond)"),
    ("restart", ("steady", "behind", "steady"), f"{ALONE} (n1 is 5001 entries behind)"),
    ("restart", ("steady", "shaky", "steady"), f"{ALONE} (its host came up 3 s ago)"),
    ("restart", ("steady", "ghost", "steady", "steady", "steady"), GHOST),
    ("stop", ("steady", "unstarted", "steady", "steady", "steady"), UNSTARTED),
    ("remove", ("steady",), "n0 is the only voter: to remove the whole cluster, use `destroy`"),
    ("remove", ("steady", "dead", "steady"), ""),
    ("remove", ("steady", "unstarted", "steady"), f"{LONELY} (n1 never started)"),
    ("remove", ("steady", "ghost", "steady"), f"{LONELY} (n1 is not in the inventory)"),
    ("stop", ("steady", "steady"), LONELY),
    ("restart", ("leaving", "steady", "steady"), "its host goes down: wait until that has finished"),
    ("promote", ("steady", "steady"), "n0 is already a voter"),
    ("promote", ("dead learner", "steady"), SILENT),
    ("promote", ("late learner", "steady"), "n0 is 5001 entries behind the leader: wait until it has caught up"),
    ("move-leader", ("steady", "learner"), "no other voter is healthy enough to become the leader"),
    ("move-leader", ("steady", "behind"), "no other voter is healthy enough to become the leader"),
    ("move-leader", ("dead", "dead"), LOST),
)  # fmt: skip
"""Each row has an act on the first member, the kinds of all members, and the refusal. An empty refusal means none."""


def words_each_refusal(gate: Gate) -> None:
    """Each case has exactly one refusal, with its own message."""
    for act, kinds, why in REFUSALS:
        if why or act != "remove":
            assert Case(act, (0,), kinds).verdict(gate).refusals == ((why,) if why else ()), (act, kinds)


def tells_spare_from_thin(gate: Gate) -> None:
    """Any restart among three members leaves a bare quorum (`spare`). It is `thin` if another member is also down."""
    for kinds, answer in ((("steady",) * 3, "spare"), (("steady",) * 4 + ("dead",), "thin")):
        assert actual_verdict(Case("restart", (0,), kinds).verdict(gate)) == answer
    both = gate.Verdict(risks=(gate.Risk.SPARE, gate.Risk.THIN))
    assert both.severe == (gate.Risk.THIN,), "only that takes the cluster's name"


def counts_links(gate: Gate) -> None:
    """The refusal names the other members that have no link to each other."""
    cut = Case("restart", (0,), ("steady",) * 3, frozenset({frozenset({1, 2})}))
    why = "n1 has no link to n2; n2 has no link to n1"
    assert cut.verdict(gate).refusals == (f"{ALONE} ({why})",)
    for one, other in (("n1", "n2"), ("n2", "n1")):
        cuts = {one: frozenset({other})}
        members = tuple(gate.MemberView(name, cut=cuts.get(name, frozenset())) for name in ("n0", "n1", "n2"))
        verdict = gate.judge(gate.Act.RESTART, ["n0"], gate.QuorumView(members, ("n0", "n1", "n2")))
        assert actual_verdict(verdict) == "no", "one side that says so is enough"


def handles_corrupt_data(gate: Gate) -> None:
    """Corrupt data blocks every act, except removing the corrupt member and first moving the leadership away from it."""
    first, *rest = (gate.MemberView(f"n{n}", corrupt=n == 0) for n in range(5))
    view = gate.QuorumView((first, *rest), tuple(f"n{n}" for n in range(5)))
    expected = "n0 raised the alarm CORRUPT: see `status` first"
    for act in ACTS:
        on_corrupt, on_healthy = (gate.judge(gate.Act(act), [name], view) for name in ("n0", "n1"))
        assert expected in on_healthy.refusals
        replaced = "n0 raised the alarm CORRUPT: run `replace-node --name n0`, and do nothing else to it"
        assert (replaced in on_corrupt.refusals) == (act not in ("remove", "move-leader")), act
    assert gate.judge(gate.Act.REMOVE, ["n0"], view).refusals == ()
    assert not first.counts_for_quorum
    assert first.why == "n0 has corrupt data"
    alone = gate.judge(gate.Act.DEFRAGMENT, ["n0"], gate.QuorumView((first,), ("n0",)))
    assert "run `restore --from latest`" in alone.refusals[0]


def handles_non_members(gate: Gate) -> None:
    """A target that is not a member was removed earlier, and may only be stopped."""
    view = gate.QuorumView(
        (gate.MemberView("n0"), gate.MemberView("n1"), gate.MemberView("n2")), ("n0", "n1", "n2", "n9")
    )
    for act in ACTS:
        verdict = gate.judge(gate.Act(act), ["n9"], view)
        free = act == "stop"
        assert verdict.refusals == (() if free else ("n9 is not a member of the cluster: see `members`",)), (
            act
        )
    lagging = gate.QuorumView(
        (view.members[0], *(gate.MemberView(f"n{n}", lag=BEHIND) for n in (1, 2))), view.nodes
    )
    assert gate.judge(gate.Act.STOP, ["n9"], lagging).refusals == (), "it was removed: nobody misses it"
    two = gate.judge(gate.Act.STOP, ["n0", "n1"], view)
    assert two.refusals == ("without n0, n1, only 1 of 3 voters would be available, but a quorum needs 2",)


def handles_undecidable_views(gate: Gate) -> None:
    """If the state cannot be judged, only an outage that the operator accepts is allowed."""
    view = gate.QuorumView((gate.MemberView("n0"),), ("n0", "n1"), undecidable="denied")
    assert gate.judge(gate.Act.RESTART, ["n0"], view).refusals == ("denied",)
    assert actual_verdict(gate.judge(gate.Act.STOP, ["n0", "n1"], view)) == "outage"
    dark = gate.QuorumView((), ("n0", "n1"), uncertain=("n1",))
    why = "etcd is running on n1 but does not report whether it has a quorum: see `health` and `logs`"
    assert gate.judge(gate.Act.RESTART, ["n0"], dark).refusals == (why,)
    assert actual_verdict(gate.judge(gate.Act.RESTART, ["n0", "n1"], dark)) == "outage"
    denied = gate.QuorumView((), ("n0",), undecidable="denied")
    assert actual_verdict(gate.judge(gate.Act.STOP, ["n0"], denied)) == "outage"
    quiet = gate.QuorumView((), ("n0", "n1"))
    assert actual_verdict(gate.judge(gate.Act.STOP, ["n0", "n1"], quiet)) == "yes"
    assert actual_verdict(gate.judge(gate.Act.STOP, ["n0"], gate.QuorumView((), ()))) == "yes"


def handles_partly_seen_clusters(gate: Gate) -> None:
    """Restarting all observed hosts counts as restarting the whole cluster only if no member may serve elsewhere."""
    live_members = gate.MemberView("n0", live=True), gate.MemberView("n1", live=True)
    for other, answer in (
        (gate.MemberView("n2", live=False), "outage"),
        (gate.MemberView("n2", live=True), "no"),
        (gate.MemberView("n2", live=False, known=False), "no"),
    ):
        view = gate.QuorumView((*live_members, other), ("n0", "n1"))
        assert actual_verdict(gate.judge(gate.Act.RESTART, ["n0", "n1"], view)) == answer, other
        assert actual_verdict(gate.judge(gate.Act.STOP, ["n0", "n1"], view)) == "outage"


def has_exact_limits(gate: Gate) -> None:
    """Check the exact lag at which a member is behind, the defaults, and which risks are severe."""
    assert (gate.LAG, gate.JUST_BOOTED) == (5000, 15.0)
    for lag, steady in ((5000, True), (5001, False)):
        member = gate.MemberView("n0", lag=lag)
        assert member.counts_for_quorum is steady
        assert member.why == ("" if steady else "n0 is 5001 entries behind")
        view = gate.QuorumView(
            (gate.MemberView("n1"), gate.MemberView("n0", voter=False, lag=lag)), ("n0", "n1")
        )
        assert bool(gate.judge(gate.Act.PROMOTE, ["n0"], view).refusals) is not steady
    assert gate.MemberView("n0").lag == 0
    assert gate.Verdict().waits == 0.0
    named = {risk.name for risk in gate.Risk if risk.severe}
    assert named == {"THIN", "OUTAGE"}


# -- reading observations ----------------------------------------------------------------------


def _members_by_name(gate: Gate, state: ClusterState) -> dict[str, Any]:
    return {member.name: member for member in gate.quorum_view(state).members}


def _with_host(state: ClusterState, node: str, **fields: Any) -> ClusterState:
    return replace(state, hosts={**state.hosts, node: replace(state.hosts[node], **fields)})


def judges_health(gate: Gate) -> None:
    """Which meanings of healthy hold for a unit, a status, a read and a denial."""
    meanings = ("serves_reads", "learning", "ok", "may_vote", "uncertain", "stalled", "unheard")
    ready, starting, stopping = (UnitState(each, pid=7) for each in ("active", "activating", "deactivating"))
    follows = cluster_state([Voter()]).hosts["n1"].endpoint
    alone = replace(follows, leader=0)
    learner = replace(follows, learner=True)
    awaited = replace(starting, sub="start", start_timeout="1min 30s")
    for answers, holds in (
        ((ready, follows, True, {}), "serves_reads ok may_vote"),
        ((ready, None, True, {"endpoint status": "denied"}), "serves_reads ok may_vote"),
        ((ready, None, False, {"member list": "denied"}), "may_vote uncertain"),
        ((ready, None, True, {}), "may_vote uncertain stalled"),
        ((ready, follows, False, {}), "may_vote uncertain stalled"),
        ((ready, alone, True, {}), "stalled"),
        ((ready, None, False, {}, True), "stalled"),
        ((ready, learner, False, {}), "learning ok may_vote uncertain"),
        ((ready, replace(learner, leader=0), False, {}), ""),
        ((starting, None, False, {}), "may_vote stalled"),
        ((awaited, None, False, {}), "may_vote stalled"),
        ((awaited, follows, True, {}), "serves_reads ok may_vote unheard"),
        ((replace(awaited, start_timeout=""), follows, True, {}), "serves_reads ok may_vote"),
        ((replace(awaited, sub="start-post"), follows, True, {}), "serves_reads ok may_vote"),
        ((stopping, None, False, {}), "may_vote"),
        ((UnitState("activating"), None, False, {}), ""),
    ):
        health = gate.Health(*answers)
        assert [name for name in meanings if getattr(health, name)] == holds.split(), answers


def sees_members(gate: Gate) -> None:
    """The view tells voters from learners, and marks members that are down, unstarted, unknown or unreachable."""
    dead = Voter(alive=False)
    learner = Voter(learner=True)
    strange = [Voter(started=False, alive=False, host=False), Voter(alive=False, host=False)]
    state = cluster_state([*[Voter()] * 4, dead, *strange, learner])
    members = _members_by_name(gate, with_unreachable(state, "n3"))
    assert {name for name, member in members.items() if member.counts_for_quorum} == {"n1", "n2", "n4", "n8"}
    assert {name for name, member in members.items() if not member.voter} == {"n8"}
    assert {name for name, member in members.items() if not member.known} == {"6", "n7"}
    assert {name for name, member in members.items() if not member.started} == {"6"}
    assert [name for name, member in members.items() if not member.live] == ["n3", "n5", "6", "n7"]
    assert gate.quorum_view(state).nodes == tuple(state.hosts)


def sees_learners(gate: Gate) -> None:
    """Learners refuse linearizable reads, so a learner counts as live if it has a leader."""
    state = cluster_state([Voter(), Voter(learner=True)])
    quiet = _with_host(state, "n2", members=None)
    assert _members_by_name(gate, quiet)["n2"].live
    for leader, live in ((0, False), (1, True)):
        endpoint = quiet.hosts["n2"].endpoint
        assert endpoint is not None
        changed = _with_host(quiet, "n2", endpoint=replace(endpoint, leader=leader))
        assert _members_by_name(gate, changed)["n2"].live is live
    assert not _members_by_name(
        gate, _with_host(quiet, "n2", endpoint=None, marker=Marker("demo", CLUSTER, 2, "n2"))
    )["n2"].live
    assert not _members_by_name(gate, with_unreachable(quiet, "n2"))["n2"].voter


def sees_lag(gate: Gate) -> None:
    """Lag is measured against the members that are furthest ahead."""
    members = _members_by_name(
        gate, cluster_state([Voter(applied=9000), Voter(applied=3000), Voter(applied=9000)])
    )
    assert {name: member.lag for name, member in members.items()} == {"n1": 0, "n2": 6000, "n3": 0}
    silent = _members_by_name(gate, _with_host(cluster_state([Voter(applied=9000)] * 3), "n2", endpoint=None))
    assert silent["n2"].lag == 0


def ignores_one_exaggerated_index(gate: Gate) -> None:
    """One member that claims to be far ahead changes no verdict, also about itself. A lagging member still lags."""
    for size in (3, 5):
        even = cluster_state([Voter(applied=9000)] * size)
        late = cluster_state([Voter(applied=9000)] * (size - 1) + [Voter(applied=100)])
        for honest, act, name in itertools.product((even, late), gate.Act, ("n1", "n2", f"n{size}")):
            endpoint = honest.hosts["n1"].endpoint
            intents = [gate.Intent(act, name)]
            assert endpoint is not None
            exaggerated = _with_host(
                honest, "n1", endpoint=replace(endpoint, raft_applied=1 << 62, raft_index=1 << 62)
            )
            assert gate.may(intents, exaggerated) == gate.may(intents, honest), (size, act, name)
        assert _members_by_name(gate, late)[f"n{size}"].lag == 8900


def sees_links(gate: Gate) -> None:
    """A member's metrics show its missing links to serving members. Without metrics, no link counts as missing."""
    state = cluster_state([Voter(), Voter(), Voter(), Voter(alive=False)])
    assert _members_by_name(gate, state)["n1"].cut == frozenset()
    assert (
        _members_by_name(gate, _with_host(state, "n1", wire=Wire(Served(), Served(), None)))["n1"].cut
        == frozenset()
    )
    assert _members_by_name(gate, _with_host(state, "n1", wire=Wire(Served(), Served(), frozenset({3}))))[
        "n1"
    ].cut == {"n2"}
    assert (
        _members_by_name(gate, _with_host(state, "n1", wire=Wire(Served(), Served(), frozenset({2, 3}))))[
            "n1"
        ].cut
        == frozenset()
    )


def sees_hosts(gate: Gate) -> None:
    """A host that goes down, changes packages, came up a moment ago, or whose etcd is about to restart."""
    state = cluster_state([Voter()] * 3)
    awaited = UnitState("activating", "start", pid=7, start_timeout="1min 30s")
    for fields, why, leaving in (
        ({"halting": "reboot is scheduled"}, "n1 is shutting down (reboot is scheduled)", True),
        ({"packaging": "dpkg (process 7)"}, "packages are being changed on n1 (dpkg (process 7))", True),
        ({"booted": 14.9}, "n1 booted only 15 s ago", False),
        ({"booted": 15.0}, "", False),
        ({"booted": None}, "", False),
        ({"unit": UnitState("active", "running", pid=7, job=3)}, "etcd is about to restart on n1", False),
        ({"unit": awaited}, "systemd will stop etcd on n1, whose start it still waits for", False),
    ):
        member = _members_by_name(gate, _with_host(state, "n1", **fields))["n1"]
        assert (member.host_trouble, bool(member.leaving)) == (why, leaving), fields
        assert member.counts_for_quorum is not bool(why)
        assert member.why == why


def sees_alarms(gate: Gate) -> None:
    """Every member reports the alarms of all members. NOSPACE does not make a member corrupt."""
    state = cluster_state([Voter()] * 3)
    endpoint = state.hosts["n2"].endpoint
    assert endpoint is not None
    for kind, corrupt in (("CORRUPT", ["n3"]), ("NOSPACE", [])):
        alarmed = _with_host(state, "n2", endpoint=replace(endpoint, errors=(f"memberID:3  alarm:{kind} ",)))
        assert [name for name, member in _members_by_name(gate, alarmed).items() if member.corrupt] == corrupt
        assert [
            n for n, m in _members_by_name(gate, with_unreachable(alarmed, "n3")).items() if m.corrupt
        ] == corrupt


def _with_member_list(state: ClusterState, *members: Member) -> ClusterState:
    """Return the state with this member list."""
    hosts = {n: replace(h, members=members) if h.members else h for n, h in state.hosts.items()}
    return replace(state, hosts=hosts)


def _owner(gate: Gate, member: Member, state: ClusterState) -> str | None:
    others = [other for other in state.members if other.id != member.id]
    owner: str | None = gate.owners(_with_member_list(state, *others, member)).get(member.id)
    return owner


def sees_namesakes(gate: Gate) -> None:
    """Names outlive hosts, so a member must not be mistaken for another one with the same name."""
    state = cluster_state([Voter(), Voter(), Voter()])
    ghost = Member(0xD1, "n3", ("https://10.0.9.1:2380",), ("https://10.0.9.1:2379",))
    both = _members_by_name(gate, _with_member_list(state, ghost, *state.members))
    assert set(both) == {"n1", "n2", "n3", "d1"}
    assert both["n3"].live
    assert not both["d1"].known
    away = _members_by_name(gate, _with_member_list(with_unreachable(state, "n3"), ghost, *state.members))
    assert set(away) == {"n1", "n2", "3", "d1"}, "which of them is n3 nobody knows"
    twins = replace(ghost, name="old"), replace(ghost, id=0xD2, name="old")
    assert set(_members_by_name(gate, _with_member_list(state, *state.members, *twins))) == {
        "n1",
        "n2",
        "n3",
        "d1",
        "d2",
    }
    assert set(_members_by_name(gate, _with_member_list(state, *state.members, twins[0]))) == {
        "n1",
        "n2",
        "n3",
        "old",
    }
    marked = Marker("demo", CLUSTER, 2, "n2")
    readded = _with_member_list(state, state.members[0], state.members[2], replace(state.members[1], id=0xD3))
    assert set(_members_by_name(gate, readded)) == {"n1", "n3", "d3"}, (
        "n2 answers as another member, so it is nobody's"
    )
    renamed = _with_member_list(
        with_unreachable(state, "n3"), replace(state.members[0], name="n3"), state.members[1]
    )
    assert set(_members_by_name(gate, renamed)) == {"n1", "n2"}, (
        "who answers is who it is, whatever it calls itself"
    )
    clone = _with_host(cluster_state([Voter(), Voter(), Voter(alive=False)]), "n3", marker=marked)
    assert gate.owners(clone)[2] == "n2", "who answers is who it is"
    dead = cluster_state([Voter(), Voter(), Voter(), Voter(alive=False), Voter(alive=False)])
    for node in ("n4", "n5"):
        dead = _with_host(dead, node, marker=Marker("demo", CLUSTER, 4, "n4"))
    assert gate.owners(dead)[4] == "n4"


def sees_who_may_vote(gate: Gate) -> None:
    """A member may be part of the quorum without answering: if its process runs, or a serving member has a link to it."""
    state = cluster_state([Voter(), Voter(), Voter(), Voter(alive=False)])
    assert [name for name, member in _members_by_name(gate, state).items() if member.votes] == [
        "n1",
        "n2",
        "n3",
    ]
    endpoint = state.hosts["n3"].endpoint
    assert endpoint is not None
    silent = _with_host(state, "n3", endpoint=None, members=None, marker=Marker("demo", CLUSTER, 3, "n3"))
    assert (_members_by_name(gate, silent)["n3"].live, _members_by_name(gate, silent)["n3"].votes) == (
        False,
        True,
    )
    alone = _with_host(state, "n3", endpoint=replace(endpoint, leader=0), members=None)
    assert not _members_by_name(gate, alone)["n3"].votes
    gone = with_unreachable(state, "n3")
    assert not _members_by_name(gate, gone)["n3"].votes
    for links, votes in ((None, False), (frozenset({2}), False), (frozenset({3}), True)):
        changed = _with_host(gone, "n1", wire=Wire(Served(), Served(), links))
        assert _members_by_name(gate, changed)["n3"].votes is votes
    by_hand = _with_host(state, "n1", wire=Wire(Served(), Served(), frozenset({4})))
    assert _members_by_name(gate, by_hand)["n4"].votes, "an etcd that systemd did not start"
    unheard = _with_host(gone, "n1", wire=Wire(Served(), Served(), frozenset({3})), members=None)
    assert not _members_by_name(gate, unheard)["n3"].votes, "who does not serve has no say"


def sees_owners(gate: Gate) -> None:
    """A member's host is found by the ID in the host's answer, else in its marker. A blank host is matched by name."""
    state = cluster_state([Voter(), Voter(), Voter(alive=False)])
    third = state.members[2]
    assert _owner(gate, third, state) == "n3", "a blank host of that name"
    assert _owner(gate, third, _with_host(state, "n3", marker=Marker("demo", CLUSTER, 3, "n3"))) == "n3"
    assert _owner(gate, third, _with_host(state, "n3", marker=Marker("demo", CLUSTER, 99, "n3"))) is None
    assert _owner(gate, third, with_unreachable(state, "n3")) == "n3"
    renamed = replace(third, name="other")
    assert _owner(gate, renamed, state) is None
    assert _owner(gate, renamed, _with_host(state, "n3", marker=Marker("demo", CLUSTER, 3, "n3"))) == "n3"
    answers = _with_host(state, "n2", marker=Marker("demo", CLUSTER, 3, "n2"))
    assert _owner(gate, state.members[1], answers) == "n2", "what it answers counts"
    assert _owner(gate, third, answers) == "n3"
    other_id = replace(state.members[1], id=77)
    assert _owner(gate, other_id, state) is None, "its host has another member"
    nameless = replace(third, name="")
    assert _owner(gate, nameless, state) is None


def sees_undecidable_states(gate: Gate) -> None:
    """Nothing can be decided if etcd's auth denies us, two clusters respond, or a CORRUPT alarm names no member."""
    two_clusters = cluster_state([Voter(), Voter(), Voter(cluster=0xC2)])
    assert (
        gate.quorum_view(two_clusters).undecidable == "more than one cluster responds: c1 on n1 n2, c2 on n3"
    )
    one_cluster = cluster_state([Voter()] * 3)
    assert gate.quorum_view(one_cluster).undecidable == ""
    denied = _with_host(one_cluster, "n1", endpoint=None, endpoint_error="etcdserver: permission denied")
    assert "n1" in gate.quorum_view(denied).undecidable
    assert gate.quorum_view(_with_host(one_cluster, "n1", members=None)).uncertain == ("n1",)
    endpoint = one_cluster.hosts["n2"].endpoint
    assert endpoint is not None
    for alarms, is_unattributed in (
        (("alarm:CORRUPT ",), True),
        (("alarm:NOSPACE ",), False),
        (("memberID:2 alarm:CORRUPT ",), False),
        (("alarm:CORRUPT ", "memberID:2 alarm:CORRUPT "), False),
        (("alarm:CORRUPT ", "memberID:2 alarm:NOSPACE "), True),
        (("alarm:CORRUPT ", "memberID:99 alarm:CORRUPT "), False),
    ):
        changed = _with_host(one_cluster, "n2", endpoint=replace(endpoint, errors=alarms))
        assert ("does not name the faulty one" in gate.quorum_view(changed).undecidable) is is_unattributed, (
            "one that answers is enough"
        )


def waits_for_booted_hosts(gate: Gate) -> None:
    """The verdict says how long to wait until the most recently booted host counts again."""
    state = cluster_state([Voter()] * 3)
    intents = [gate.Intent(gate.Act.RESTART, "n1")]
    assert gate.may(intents, state).waits == 0.0
    assert gate.may(intents, _with_host(state, "n2", booted=15.0)).waits == 0.0
    assert gate.may(intents, _with_host(_with_host(state, "n2", booted=5.0), "n3", booted=9.0)).waits == 10.0
    both = [*intents, gate.Intent(gate.Act.MOVE_LEADER, "n1")]
    assert gate.may(both, state).risks == (gate.Risk.SPARE,)
    unhealthy = gate.may(both, cluster_state([Voter(), Voter(), Voter(alive=False)]))
    assert len(unhealthy.refusals) == 1
    assert gate.may([gate.Intent(gate.Act.REMOVE, "n9"), *intents], state).refusals == (
        "n9 is not a member of the cluster: see `members`",
    )


def doubts_incomplete_views(gate: Gate) -> None:
    """Without observed nodes, a stop does not count as stopping the whole cluster. An unstarted learner is not promoted."""
    blind = gate.judge(
        gate.Act.STOP, ["n0"], gate.QuorumView(tuple(map(gate.MemberView, ("n0", "n1", "n2"))))
    )
    assert blind.risks == (gate.Risk.THIN,)
    fresh = gate.MemberView("n0", voter=False, started=False)
    assert gate.judge(
        gate.Act.PROMOTE, ["n0"], gate.QuorumView((gate.MemberView("n1"), fresh), ("n0", "n1"))
    ).refusals


CHECKS: tuple[Callable[[Gate], None], ...] = (
    has_exact_limits, words_each_refusal, tells_spare_from_thin, counts_links, handles_corrupt_data,
    handles_non_members, handles_undecidable_views, handles_partly_seen_clusters,
    sees_members, sees_learners, sees_lag, sees_links, sees_hosts, sees_alarms, sees_owners, sees_namesakes,
    sees_who_may_vote, sees_undecidable_states, waits_for_booted_hosts, doubts_incomplete_views,
    ignores_one_exaggerated_index, judges_health,
)  # fmt: skip


def all_small(gate: Gate) -> None:
    """Compare the gate with the model in every state of up to three members, and with every set of broken links."""
    for size in (1, 2, 3):
        agrees(gate, cases(size))
        agrees(gate, cut_link_cases(size))
