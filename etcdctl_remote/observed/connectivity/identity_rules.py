"""Rules about a member whose data belongs to another cluster than its settings describe. Pure."""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from ...desired.host import identity
from ...values.basis import Basis
from ...values.finding import Finding
from ...values.fix import Fix, run, steps, when
from ...values.groups import grouped
from ...values.quantities import join_words
from ..diagnosis.first_identity import FirstIdentity
from ..diagnosis.remedies import wording_on
from ..member.member_state import Member
from . import differences
from .cause import IDENTITY, at
from .evidence import ConnectionEvidence, MemberFacts
from .setup import Port, urls_in

_FOUNDING = ("initial-cluster", "initial-cluster-token", Port.PEER.advertise)
"""The settings from which etcd derives its IDs."""
STATE_FLAG = "initial-cluster-state"


def former_founders(evidence: ConnectionEvidence, member: MemberFacts) -> Finding | None:
    """Blame data whose member list differs from `initial-cluster`. If it never served, no member change explains that."""
    setup = member.setup
    stored = {url for entry in member.member_list for url in urls_in(*entry.peer_urls)}
    configured = {url for urls in setup.initial_cluster.values() for url in urls}
    lists_differ = stored and configured and stored != configured
    if setup.from_inventory or not evidence.never_served or not lists_differ:
        return None
    problem = (
        f"{member.node} ignores {setup.place('initial-cluster')}: its data keeps the identity of a first start with "
        f"the members {join_words(sorted(stored))}"
    )
    return _about_data(member, Finding("first-identity", problem, _advise_new_start(member, ours=())))


def _about_data(member: MemberFacts, finding: Finding) -> Finding:
    return at(member, IDENTITY, replace(finding, basis=Basis.CERTAIN))


def other_clusters(evidence: ConnectionEvidence) -> Iterator[Finding]:
    """Find the members whose first start created another cluster, and that have never started in this one."""
    members = (*evidence.members.values(), *evidence.outsiders)
    clusters = grouped((each.observed.ids_in_log[0], each) for each in members if each.observed.ids_in_log)
    # The inventory's cluster is the largest group among the hosts that are not known to be outsiders.
    ours = max(
        clusters.values(), key=lambda group: (group[0].node in evidence.members, len(group)), default=[]
    )
    listed = next((member.member_list for member in ours if member.member_list), ())
    strays = (member for group in clusters.values() if group is not ours for member in group)
    for member in strays:
        entry = member.entry_in(listed)
        if entry and not entry.started and not member.setup.from_inventory:
            yield _former_cluster(member, ours) or _other_cluster(member, ours, listed)


def _former_cluster(member: MemberFacts, ours: Sequence[MemberFacts]) -> Finding | None:
    """Recognise the last member of a cluster in which the others have served too. It may have the only copy of the keys."""
    entries = (other.entry_in(member.member_list) for other in ours)
    if not (member.observed.ids_in_log and any(entry and entry.started for entry in entries)):
        return None
    cluster_id, _ = member.observed.ids_in_log
    node = member.node
    others = join_words(other.node for other in ours)
    problem = f"{node} has the data of the cluster in which {others} have served before, and they have begun another one"
    if revisions := [other.observed.endpoint.revision for other in ours if other.observed.endpoint]:
        problem += f", which is at revision {max(revisions)}"
    is_used = any(other.may_be_restored for other in ours)
    details = ("That cluster has been restored or used, so its data may be the newer",) if is_used else ()
    go_back = run("backup").then(
        f'stop etcd on {others}, move their folders member/ aside, set cluster_id to "{cluster_id:x}" in the inventory'
    )
    fix = steps(
        "delete nothing, and first check whether the new cluster has your keys",
        when("if so", f"stop {node}, move its member/ aside").also(_advise_rejoin(member, ours)),
        when("if not", f"{node} may have the only copy of your keys"),
        when("to go back to its data and give up all later writes", go_back.also(run("status"))),
    )
    return _about_data(member, Finding("wrong-data", problem, fix, details))


def _list_has_changed(ours: Sequence[MemberFacts], listed: Sequence[Member]) -> bool:
    """Whether the member list has changed since the first start. A cluster's ID is a hash of its first members' IDs."""
    cluster_ids = {member.observed.ids_in_log[0] for member in ours if member.observed.ids_in_log}
    return identity.cluster_id(entry.id for entry in listed) not in cluster_ids


def _other_cluster(member: MemberFacts, ours: Sequence[MemberFacts], listed: Sequence[Member]) -> Finding:
    setup = member.setup
    others = [other.setup for other in ours]
    problem = f"{setup.node} has begun another cluster than {join_words(other.node for other in others)}"
    fix = _advise_new_start(member, ours)
    afterwards = when("afterwards, because its data keeps the identity of its first start", fix)
    must_join = _list_has_changed(ours, listed)  # then its list of members rightly differs from the others'
    odd = [flag for flag in differences.odd_flags(setup, others) if flag in _FOUNDING]
    if must_join and setup.flags.get(STATE_FLAG) != "existing":
        problem += f": it has to join their cluster, but {differences.describe(setup, (), [STATE_FLAG])}"
        fix = steps(f"set {setup.place(STATE_FLAG)} to existing", afterwards)
    elif odd and not must_join:
        problem += f": {differences.describe(setup, others, odd)}"
        fix = steps(f"correct {differences.places(setup, odd)}", afterwards)
    else:
        problem += (
            ": its settings agree now, but its data keeps the identity of a first start with other settings"
        )
    return _about_data(member, Finding("first-identity", problem, fix))


def _advise_new_start(member: MemberFacts, ours: Sequence[MemberFacts]) -> Fix:
    """Advise an empty start only if the member looks new. Among restored members it would serve without their keys."""
    if member.looks_new and not any(other.may_be_restored for other in ours):
        return _advise_moving(member, member.node)
    move = when("if not", f"stop it, move {member.setup.flags['data-dir']}/member aside")
    return steps("find out whether its data has keys that you need", move.also(_advise_rejoin(member, ours)))


def _advise_rejoin(member: MemberFacts, ours: Sequence[MemberFacts]) -> Fix:
    """An outsider's installation is not observed, so it is taken to be like the others'."""
    hosts = (each.observed for each in (member, *ours) if each.observed.installed)
    return wording_on(*hosts).replace(member.node)


def advise_after_correction(evidence: ConnectionEvidence) -> Fix:
    """Advise how members that never served can drop a wrong member list. Members with the same command share a step."""
    with_data = (member for member in evidence.members.values() if member.has_data)
    groups = grouped((_advise_moving(member, hosts=""), member) for member in with_data)
    moves = steps(
        *(_advise_moving(group[0], join_words(each.node for each in group)) for group in groups.values())
    )
    return moves and when("afterwards, because the data keeps the identity of the first start", moves)


def _advise_moving(member: MemberFacts, hosts: str) -> Fix:
    flags = member.setup.flags
    wal = flags.get("wal-dir", "")
    return FirstIdentity(hosts, flags["name"], member.setup.runner, flags["data-dir"], wal).advise_moving()
