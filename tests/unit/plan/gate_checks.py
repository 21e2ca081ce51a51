"""What the gate says, and what it makes of an observation; for the gate itself and for its mutants."""

from __future__ import annotations

import itertools
from collections.abc import Callable
from dataclasses import replace
from typing import Any

from etcdctl_remote.observed.host.file_state import Marker
from etcdctl_remote.observed.host.unit_state import UnitState
from etcdctl_remote.observed.member.member_state import Member, Served, Wire
from etcdctl_remote.observed.state import ClusterState
from tests.unit.plan.clusters import CLUSTER, Voter, lost, observed
from tests.unit.plan.gate_model import ACTS, BEHIND, Case, Gate, actual_verdict, agrees, cases, cut_link_cases

# -- what it says ------------------------------------------------------------------------------

ALONE = "without n0, only 1 of 3 voters would be available, but a quorum needs 2"
LONELY = "without n0, only 1 of 2 voters would be available, but a quorum needs 2"
GHOST = "n1 is a voter but is not in the inventory: add it there, or run `remove-node --name n1`"
UNSTARTED = "n1 is a voter that never started: run `remove-node --name n1`, or start it"
SILENT = "n0 does not respond: start it first with `add-node`, or see `logs --node n0`"
LOST = "the cluster has no quorum (no member answers a linearizable read): run `start`, or see `status`"
SAID: tuple[tuple[str, tuple[str, ...], str], ...] = (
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
"""An act on the first of some members, and the refusal; empty for none."""


def says_why(gate: Gate) -> None:
    """Each refusal alone, in its own words."""
    for act, kinds, why in SAID:
        if why or act != "remove":
            assert Case(act, (0,), kinds).asked(gate).refusals == ((why,) if why else ()), (act, kinds)


def spare_or_thin(gate: Gate) -> None:
    """Just a quorum for a moment is what every restart of three is like; with another one away it is not."""
    for kinds, answer in ((("steady",) * 3, "spare"), (("steady",) * 4 + ("dead",), "thin")):
        assert actual_verdict(Case("restart", (0,), kinds).asked(gate)) == answer
    both = gate.Verdict(risks=(gate.Risk.SPARE, gate.Risk.THIN))
    assert both.severe == (gate.Risk.THIN,), "only that takes the cluster's name"


def counts_links(gate: Gate) -> None:
    """Who of the others has no link is named; and so is who is corrupt."""
    cut = Case("restart", (0,), ("steady",) * 3, frozenset({frozenset({1, 2})}))
    why = "n1 has no link to n2; n2 has no link to n1"
    assert cut.asked(gate).refusals == (f"{ALONE} ({why})",)
    for one, other in (("n1", "n2"), ("n2", "n1")):
        cuts = {one: frozenset({other})}
        members = tuple(gate.MemberView(name, cut=cuts.get(name, frozenset())) for name in ("n0", "n1", "n2"))
        verdict = gate.judge(gate.Act.RESTART, ["n0"], gate.QuorumView(members, ("n0", "n1", "n2")))
        assert actual_verdict(verdict) == "no", "one side that says so is enough"


def bad_data(gate: Gate) -> None:
    """Corrupt data closes everything but the removal of who has it, and leadership goes first."""
    first, *rest = (gate.MemberView(f"n{n}", corrupt=n == 0) for n in range(5))
    on = gate.QuorumView((first, *rest), tuple(f"n{n}" for n in range(5)))
    expected = "n0 raised the alarm CORRUPT: see `status` first"
    for act in ACTS:
        mine, others = (gate.judge(gate.Act(act), [name], on) for name in ("n0", "n1"))
        assert expected in others.refusals
        replaced = "n0 raised the alarm CORRUPT: run `replace-node --name n0`, and do nothing else to it"
        assert (replaced in mine.refusals) == (act not in ("remove", "move-leader")), act
    assert gate.judge(gate.Act.REMOVE, ["n0"], on).refusals == ()
    assert not first.counts_for_quorum
    assert first.why == "n0 has corrupt data"
    alone = gate.judge(gate.Act.DEFRAGMENT, ["n0"], gate.QuorumView((first,), ("n0",)))
    assert "run `restore --from latest`" in alone.refusals[0]


def who_is_meant(gate: Gate) -> None:
    """A target that is no member may only be stopped: it was removed before."""
    on = gate.QuorumView(
        (gate.MemberView("n0"), gate.MemberView("n1"), gate.MemberView("n2")), ("n0", "n1", "n2", "n9")
    )
    for act in ACTS:
        found = gate.judge(gate.Act(act), ["n9"], on)
        free = act == "stop"
        assert found.refusals == (() if free else ("n9 is not a member of the cluster: see `members`",)), act
    poor = gate.QuorumView((on.members[0], *(gate.MemberView(f"n{n}", lag=BEHIND) for n in (1, 2))), on.nodes)
    assert gate.judge(gate.Act.STOP, ["n9"], poor).refusals == (), "it was removed: nobody misses it"
    two = gate.judge(gate.Act.STOP, ["n0", "n1"], on)
    assert two.refusals == ("without n0, n1, only 1 of 3 voters would be available, but a quorum needs 2",)


def undecidable(gate: Gate) -> None:
    """Where nobody may judge nothing is allowed but an outage that somebody takes."""
    on = gate.QuorumView((gate.MemberView("n0"),), ("n0", "n1"), undecidable="denied")
    assert gate.judge(gate.Act.RESTART, ["n0"], on).refusals == ("denied",)
    assert actual_verdict(gate.judge(gate.Act.STOP, ["n0", "n1"], on)) == "outage"
    dark = gate.QuorumView((), ("n0", "n1"), uncertain=("n1",))
    why = "etcd is running on n1 but does not report whether it has a quorum: see `health` and `logs`"
    assert gate.judge(gate.Act.RESTART, ["n0"], dark).refusals == (why,)
    assert actual_verdict(gate.judge(gate.Act.RESTART, ["n0", "n1"], dark)) == "outage"
    denied = gate.QuorumView((), ("n0",), undecidable="denied")
    assert actual_verdict(gate.judge(gate.Act.STOP, ["n0"], denied)) == "outage"
    quiet = gate.QuorumView((), ("n0", "n1"))
    assert actual_verdict(gate.judge(gate.Act.STOP, ["n0", "n1"], quiet)) == "yes"
    assert actual_verdict(gate.judge(gate.Act.STOP, ["n0"], gate.QuorumView((), ()))) == "yes"


def half_a_cluster(gate: Gate) -> None:
    """Restarting all hosts that are seen is the whole cluster only if nobody serves elsewhere."""
    seen = gate.MemberView("n0", live=True), gate.MemberView("n1", live=True)
    for other, answer in (
        (gate.MemberView("n2", live=False), "outage"),
        (gate.MemberView("n2", live=True), "no"),
        (gate.MemberView("n2", live=False, known=False), "no"),
    ):
        on = gate.QuorumView((*seen, other), ("n0", "n1"))
        assert actual_verdict(gate.judge(gate.Act.RESTART, ["n0", "n1"], on)) == answer, other
        assert actual_verdict(gate.judge(gate.Act.STOP, ["n0", "n1"], on)) == "outage"


def edges(gate: Gate) -> None:
    """Figures: from which lag on, and that nothing is behind by default."""
    assert (gate.LAG, gate.JUST_BOOTED) == (5000, 15.0)
    for lag, steady in ((5000, True), (5001, False)):
        member = gate.MemberView("n0", lag=lag)
        assert member.counts_for_quorum is steady
        assert member.why == ("" if steady else "n0 is 5001 entries behind")
        on = gate.QuorumView(
            (gate.MemberView("n1"), gate.MemberView("n0", voter=False, lag=lag)), ("n0", "n1")
        )
        assert bool(gate.judge(gate.Act.PROMOTE, ["n0"], on).refusals) is not steady
    assert gate.MemberView("n0").lag == 0
    assert gate.Verdict().waits == 0.0
    named = {risk.name for risk in gate.Risk if risk.severe}
    assert named == {"THIN", "OUTAGE"}


# -- what it sees ------------------------------------------------------------------------------


def _members_by_name(gate: Gate, now: ClusterState) -> dict[str, Any]:
    return {member.name: member for member in gate.quorum_view(now).members}


def _with(now: ClusterState, node: str, **what: Any) -> ClusterState:
    return replace(now, hosts={**now.hosts, node: replace(now.hosts[node], **what)})


def judges_health(gate: Gate) -> None:
    """Which meanings of healthy hold for a unit, a status, a read and a denial."""
    meanings = ("serves_reads", "learning", "ok", "may_vote", "uncertain", "stalled")
    ready, starting, stopping = (UnitState(each, pid=7) for each in ("active", "activating", "deactivating"))
    follows = observed([Voter()]).hosts["n1"].endpoint
    alone = replace(follows, leader=0)
    learner = replace(follows, learner=True)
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
        ((stopping, None, False, {}), "may_vote"),
        ((UnitState("activating"), None, False, {}), ""),
    ):
        health = gate.Health(*answers)
        assert [name for name in meanings if getattr(health, name)] == holds.split(), answers


def sees_members(gate: Gate) -> None:
    """Voters, learners, the dead, the unstarted, those of no inventory, and those out of reach."""
    dead = Voter(alive=False)
    learner = Voter(learner=True)
    strange = [Voter(started=False, alive=False, host=False), Voter(alive=False, host=False)]
    now = observed([*[Voter()] * 4, dead, *strange, learner])
    seen = _members_by_name(gate, lost(now, "n3"))
    assert {name for name, member in seen.items() if member.counts_for_quorum} == {"n1", "n2", "n4", "n8"}
    assert {name for name, member in seen.items() if not member.voter} == {"n8"}
    assert {name for name, member in seen.items() if not member.known} == {"6", "n7"}
    assert {name for name, member in seen.items() if not member.started} == {"6"}
    assert [name for name, member in seen.items() if not member.live] == ["n3", "n5", "6", "n7"]
    assert gate.quorum_view(now).nodes == tuple(now.hosts)


def sees_learners(gate: Gate) -> None:
    """They refuse linearizable reads; one that has a leader is with the others."""
    now = observed([Voter(), Voter(learner=True)])
    quiet = _with(now, "n2", members=None)
    assert _members_by_name(gate, quiet)["n2"].live
    for leader, live in ((0, False), (1, True)):
        endpoint = quiet.hosts["n2"].endpoint
        assert endpoint is not None
        found = _with(quiet, "n2", endpoint=replace(endpoint, leader=leader))
        assert _members_by_name(gate, found)["n2"].live is live
    assert not _members_by_name(
        gate, _with(quiet, "n2", endpoint=None, marker=Marker("demo", CLUSTER, 2, "n2"))
    )["n2"].live
    assert not _members_by_name(gate, lost(quiet, "n2"))["n2"].voter


def sees_lag(gate: Gate) -> None:
    """Measured against the furthest."""
    seen = _members_by_name(gate, observed([Voter(applied=9000), Voter(applied=3000), Voter(applied=9000)]))
    assert {name: member.lag for name, member in seen.items()} == {"n1": 0, "n2": 6000, "n3": 0}
    silent = _members_by_name(gate, _with(observed([Voter(applied=9000)] * 3), "n2", endpoint=None))
    assert silent["n2"].lag == 0


def believes_nobody_alone(gate: Gate) -> None:
    """Who claims to be far ahead makes nobody late, and can be taken away as others can; who is late stays so."""
    for size in (3, 5):
        even = observed([Voter(applied=9000)] * size)
        late = observed([Voter(applied=9000)] * (size - 1) + [Voter(applied=100)])
        for honest, act, name in itertools.product((even, late), gate.Act, ("n1", "n2", f"n{size}")):
            end = honest.hosts["n1"].endpoint
            ask = [gate.Intent(act, name)]
            assert end is not None
            odd = _with(honest, "n1", endpoint=replace(end, raft_applied=1 << 62, raft_index=1 << 62))
            assert gate.may(ask, odd) == gate.may(ask, honest), (size, act, name)
        assert _members_by_name(gate, late)[f"n{size}"].lag == 8900


def sees_links(gate: Gate) -> None:
    """By a member's own metrics, to members that serve; who does not tell has none missing."""
    now = observed([Voter(), Voter(), Voter(), Voter(alive=False)])
    assert _members_by_name(gate, now)["n1"].cut == frozenset()
    assert (
        _members_by_name(gate, _with(now, "n1", wire=Wire(Served(), Served(), None)))["n1"].cut == frozenset()
    )
    assert _members_by_name(gate, _with(now, "n1", wire=Wire(Served(), Served(), frozenset({3}))))[
        "n1"
    ].cut == {"n2"}
    assert (
        _members_by_name(gate, _with(now, "n1", wire=Wire(Served(), Served(), frozenset({2, 3}))))["n1"].cut
        == frozenset()
    )


def sees_hosts(gate: Gate) -> None:
    """A host that goes down, changes packages, came up a moment ago, or whose etcd is about to restart."""
    now = observed([Voter()] * 3)
    for what, why, leaving in (
        ({"halting": "reboot is scheduled"}, "n1 is shutting down (reboot is scheduled)", True),
        ({"packaging": "dpkg (process 7)"}, "packages are being changed on n1 (dpkg (process 7))", True),
        ({"booted": 14.9}, "n1 booted only 15 s ago", False),
        ({"booted": 15.0}, "", False),
        ({"booted": None}, "", False),
        ({"unit": UnitState("active", "running", pid=7, job=3)}, "etcd is about to restart on n1", False),
    ):
        member = _members_by_name(gate, _with(now, "n1", **what))["n1"]
        assert (member.host_trouble, bool(member.leaving)) == (why, leaving), what
        assert member.counts_for_quorum is not bool(why)
        assert member.why == why


def sees_alarms(gate: Gate) -> None:
    """Every member tells of every alarm; one that lacks space is no reason."""
    now = observed([Voter()] * 3)
    endpoint = now.hosts["n2"].endpoint
    assert endpoint is not None
    for kind, who in (("CORRUPT", ["n3"]), ("NOSPACE", [])):
        found = _with(now, "n2", endpoint=replace(endpoint, errors=(f"memberID:3  alarm:{kind} ",)))
        assert [name for name, member in _members_by_name(gate, found).items() if member.corrupt] == who
        assert [n for n, m in _members_by_name(gate, lost(found, "n3")).items() if m.corrupt] == who


def _listing(now: ClusterState, *members: Member) -> ClusterState:
    """The same, but that is the member list."""
    hosts = {n: replace(h, members=members) if h.members else h for n, h in now.hosts.items()}
    return replace(now, hosts=hosts)


def _owner(gate: Gate, member: Member, now: ClusterState) -> str | None:
    others = [other for other in now.members if other.id != member.id]
    found: str | None = gate.owners(_listing(now, *others, member)).get(member.id)
    return found


def sees_namesakes(gate: Gate) -> None:
    """Names outlive hosts: nobody is taken for another of that name."""
    now = observed([Voter(), Voter(), Voter()])
    ghost = Member(0xD1, "n3", ("https://10.0.9.1:2380",), ("https://10.0.9.1:2379",))
    both = _members_by_name(gate, _listing(now, ghost, *now.members))
    assert set(both) == {"n1", "n2", "n3", "d1"}
    assert both["n3"].live
    assert not both["d1"].known
    away = _members_by_name(gate, _listing(lost(now, "n3"), ghost, *now.members))
    assert set(away) == {"n1", "n2", "3", "d1"}, "which of them is n3 nobody knows"
    twins = replace(ghost, name="old"), replace(ghost, id=0xD2, name="old")
    assert set(_members_by_name(gate, _listing(now, *now.members, *twins))) == {"n1", "n2", "n3", "d1", "d2"}
    assert set(_members_by_name(gate, _listing(now, *now.members, twins[0]))) == {"n1", "n2", "n3", "old"}
    marked = Marker("demo", CLUSTER, 2, "n2")
    readded = _listing(now, now.members[0], now.members[2], replace(now.members[1], id=0xD3))
    assert set(_members_by_name(gate, readded)) == {"n1", "n3", "d3"}, (
        "n2 answers as another member, so it is nobody's"
    )
    renamed = _listing(lost(now, "n3"), replace(now.members[0], name="n3"), now.members[1])
    assert set(_members_by_name(gate, renamed)) == {"n1", "n2"}, (
        "who answers is who it is, whatever it calls itself"
    )
    clone = _with(observed([Voter(), Voter(), Voter(alive=False)]), "n3", marker=marked)
    assert gate.owners(clone)[2] == "n2", "who answers is who it is"
    dead = observed([Voter(), Voter(), Voter(), Voter(alive=False), Voter(alive=False)])
    for node in ("n4", "n5"):
        dead = _with(dead, node, marker=Marker("demo", CLUSTER, 4, "n4"))
    assert gate.owners(dead)[4] == "n4"


def sees_who_may_vote(gate: Gate) -> None:
    """A process that runs and does not answer, and whom others have links with: it may make the quorum."""
    now = observed([Voter(), Voter(), Voter(), Voter(alive=False)])
    assert [name for name, member in _members_by_name(gate, now).items() if member.votes] == [
        "n1",
        "n2",
        "n3",
    ]
    endpoint = now.hosts["n3"].endpoint
    assert endpoint is not None
    silent = _with(now, "n3", endpoint=None, members=None, marker=Marker("demo", CLUSTER, 3, "n3"))
    assert (_members_by_name(gate, silent)["n3"].live, _members_by_name(gate, silent)["n3"].votes) == (
        False,
        True,
    )
    alone = _with(now, "n3", endpoint=replace(endpoint, leader=0), members=None)
    assert not _members_by_name(gate, alone)["n3"].votes
    gone = lost(now, "n3")
    assert not _members_by_name(gate, gone)["n3"].votes
    for links, votes in ((None, False), (frozenset({2}), False), (frozenset({3}), True)):
        seen = _with(gone, "n1", wire=Wire(Served(), Served(), links))
        assert _members_by_name(gate, seen)["n3"].votes is votes
    by_hand = _with(now, "n1", wire=Wire(Served(), Served(), frozenset({4})))
    assert _members_by_name(gate, by_hand)["n4"].votes, "an etcd that systemd did not start"
    unheard = _with(gone, "n1", wire=Wire(Served(), Served(), frozenset({3})), members=None)
    assert not _members_by_name(gate, unheard)["n3"].votes, "who does not serve has no say"


def sees_whose(gate: Gate) -> None:
    """By the id it answers with, else by the one it is marked with; a blank host of that name is its own."""
    now = observed([Voter(), Voter(), Voter(alive=False)])
    third = now.members[2]
    assert _owner(gate, third, now) == "n3", "a blank host of that name"
    assert _owner(gate, third, _with(now, "n3", marker=Marker("demo", CLUSTER, 3, "n3"))) == "n3"
    assert _owner(gate, third, _with(now, "n3", marker=Marker("demo", CLUSTER, 99, "n3"))) is None
    assert _owner(gate, third, lost(now, "n3")) == "n3"
    renamed = replace(third, name="other")
    assert _owner(gate, renamed, now) is None
    assert _owner(gate, renamed, _with(now, "n3", marker=Marker("demo", CLUSTER, 3, "n3"))) == "n3"
    answers = _with(now, "n2", marker=Marker("demo", CLUSTER, 3, "n2"))
    assert _owner(gate, now.members[1], answers) == "n2", "what it answers counts"
    assert _owner(gate, third, answers) == "n3"
    mine = replace(now.members[1], id=77)
    assert _owner(gate, mine, now) is None, "its host has another member"
    nameless = replace(third, name="")
    assert _owner(gate, nameless, now) is None


def sees_who_may_judge(gate: Gate) -> None:
    """Denied by etcd's auth, two clusters, or nobody knows whose data is wrong: what is said stands for every answer."""
    two = observed([Voter(), Voter(), Voter(cluster=0xC2)])
    assert gate.quorum_view(two).undecidable == "more than one cluster responds: c1 on n1 n2, c2 on n3"
    one = observed([Voter()] * 3)
    assert gate.quorum_view(one).undecidable == ""
    denied = _with(one, "n1", endpoint=None, endpoint_error="etcdserver: permission denied")
    assert "n1" in gate.quorum_view(denied).undecidable
    assert gate.quorum_view(_with(one, "n1", members=None)).uncertain == ("n1",)
    endpoint = one.hosts["n2"].endpoint
    assert endpoint is not None
    for alarms, nobodys in (
        (("alarm:CORRUPT ",), True),
        (("alarm:NOSPACE ",), False),
        (("memberID:2 alarm:CORRUPT ",), False),
        (("alarm:CORRUPT ", "memberID:2 alarm:CORRUPT "), False),
        (("alarm:CORRUPT ", "memberID:2 alarm:NOSPACE "), True),
        (("alarm:CORRUPT ", "memberID:99 alarm:CORRUPT "), False),
    ):
        seen = _with(one, "n2", endpoint=replace(endpoint, errors=alarms))
        assert ("does not name the faulty one" in gate.quorum_view(seen).undecidable) is nobodys, (
            "one that answers is enough"
        )


def waits(gate: Gate) -> None:
    """How long until the youngest host is no reason any more."""
    now = observed([Voter()] * 3)
    ask = [gate.Intent(gate.Act.RESTART, "n1")]
    assert gate.may(ask, now).waits == 0.0
    assert gate.may(ask, _with(now, "n2", booted=15.0)).waits == 0.0
    assert gate.may(ask, _with(_with(now, "n2", booted=5.0), "n3", booted=9.0)).waits == 10.0
    both = [*ask, gate.Intent(gate.Act.MOVE_LEADER, "n1")]
    assert gate.may(both, now).risks == (gate.Risk.SPARE,)
    unhealthy = gate.may(both, observed([Voter(), Voter(), Voter(alive=False)]))
    assert len(unhealthy.refusals) == 1
    assert gate.may([gate.Intent(gate.Act.REMOVE, "n9"), *ask], now).refusals == (
        "n9 is not a member of the cluster: see `members`",
    )


def doubts(gate: Gate) -> None:
    """Who saw no node stops no whole cluster; a learner that never started is not promoted, whatever answers there."""
    blind = gate.judge(
        gate.Act.STOP, ["n0"], gate.QuorumView(tuple(map(gate.MemberView, ("n0", "n1", "n2"))))
    )
    assert blind.risks == (gate.Risk.THIN,)
    fresh = gate.MemberView("n0", voter=False, started=False)
    assert gate.judge(
        gate.Act.PROMOTE, ["n0"], gate.QuorumView((gate.MemberView("n1"), fresh), ("n0", "n1"))
    ).refusals


CHECKS: tuple[Callable[[Gate], None], ...] = (
    edges, says_why, spare_or_thin, counts_links, bad_data, who_is_meant, undecidable, half_a_cluster,
    sees_members, sees_learners, sees_lag, sees_links, sees_hosts, sees_alarms, sees_whose, sees_namesakes,
    sees_who_may_vote, sees_who_may_judge, waits, doubts, believes_nobody_alone, judges_health,
)  # fmt: skip


def all_small(gate: Gate) -> None:
    """Every state of up to three members, and every cut between them."""
    for size in (1, 2, 3):
        agrees(gate, cases(size))
        agrees(gate, cut_link_cases(size))
