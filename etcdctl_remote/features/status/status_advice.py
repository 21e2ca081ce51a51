"""The rules of `status` that need only one observation of the members. Pure."""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from ...desired.etcd.versions import newest
from ...desired.inventory.abilities import allows, has_store, is_managed
from ...desired.inventory.model import ClusterSpec, Version
from ...observed.data.quota import (
    NEARLY_FULL_SHARE,
    advise_raising,
    is_filled_by_free_pages,
    running_quota,
    used_share,
)
from ...observed.data.v2_store import leaving_v2
from ...observed.diagnosis import data_loss
from ...observed.diagnosis.faults import Diagnosis, Fault, diagnose
from ...observed.diagnosis.mixed_versions import (
    advise_one_version,
    downgrade_notes,
    downgrade_target,
    version_key,
)
from ...observed.diagnosis.new_address import outdated_peer_urls
from ...observed.diagnosis.other_clusters import advise_other_clusters, several_clusters
from ...observed.diagnosis.split import describe_split
from ...observed.diagnosis.start_obstacles import fails_to_start
from ...observed.health import StatusRow
from ...observed.member import auth
from ...observed.member.alarms import NOSPACE, active_alarms
from ...observed.member.matching import outsiders
from ...observed.state import ClusterState, Data, quorum
from ...values.finding import Finding, Layer, Trait, anywhere, consequences
from ...values.fix import NO_FIX, by_hand, run, steps, when
from ...values.groups import grouped
from ...values.quantities import size
from .selection import EXPLAINED_OUTAGE

MAX_LAG = 1000
"""How many raft entries a member must be behind to be reported. A cluster under load is always a few hundred
apart, and etcd itself refuses to promote a learner only below 90 % of the leader's index."""


def advise(
    cluster: ClusterSpec, state: ClusterState, rows: Sequence[StatusRow], store_record: str = ""
) -> Iterator[Finding]:
    """Yield the findings about the members, the most serious first; none for a healthy cluster.

    `store_record` describes the cluster as the certificate store remembers it. It is only given if no host remembers it.
    """
    if split := describe_split(state):
        yield split
        return
    members_answer = state.has_quorum or state.denied  # a denial by etcd's auth is an answer too
    faults = diagnose(cluster, state)
    if has_store(cluster):  # an attached cluster's certificates are judged by their files
        yield from _expired(cluster, state, rows)
    yield from _of_kinds(faults, Fault.COPY, Fault.DATA_GONE, Fault.WRONG_LIST)
    yield from _several_clusters(state)
    if not (members_answer or data_loss.quorum_may_be_unasked(cluster, state)):
        yield _without_cluster(cluster, state, store_record) or _lost_quorum(cluster, state)
    yield from _unlisted_voters(state, rows)
    yield from _auth_denials(cluster, state)
    yield from _of_kinds(faults, Fault.DOWN)
    if members_answer:
        yield from _needing_quorum(cluster, state, rows, faults)
    yield from _of_kinds(faults, Fault.RISK)
    if members_answer:
        yield from _even_voters(cluster, state)


def about_certificates(cluster: ClusterSpec, state: ClusterState, finding: Finding) -> Finding:
    """Make a member's bad certificate the cause of what follows: it looks dead, and the others may wait for its vote.

    If too few members run, or have their data, a new certificate brings back no quorum, so the advice on that stays.
    """
    cause = replace(finding, layer=Layer.IDENTITY, topic="certificates")
    if cause.node not in state.up_but_not_serving:
        return cause
    waiting = cause.nodes if state.may_have_quorum else state.up_but_not_serving
    enough_run = len(state.up_but_not_serving) >= quorum(data_loss.voter_count(cluster, state))
    outage = ["no-quorum"] if enough_run and data_loss.quorum_has_data(cluster, state) else []
    explains = consequences(waiting, "unhealthy") | anywhere(*outage, "no-cause-found")
    return replace(cause, explains=cause.explains | explains)


def _expired(cluster: ClusterSpec, state: ClusterState, rows: Sequence[StatusRow]) -> Iterator[Finding]:
    fix = run("rotate-certs").remark("to renew it")
    for node in (row.node for row in rows if row.node and (row.cert_days or 0) < 0):
        again = consequences([node], "certificate-expired")  # as the test of the connections finds it
        expired = Finding("certificate-expired", "a certificate has expired", fix, explains=again)
        yield about_certificates(cluster, state, expired.on(node))


def _of_kinds(faults: Sequence[Diagnosis], *kinds: Fault) -> Iterator[Finding]:
    return (diagnosis.finding for diagnosis in faults if diagnosis.fault in kinds)


def _needing_quorum(
    cluster: ClusterSpec, state: ClusterState, rows: Sequence[StatusRow], faults: Sequence[Diagnosis]
) -> Iterator[Finding]:
    yield from (alarm.finding for alarm in active_alarms(state, rows))
    if moved := data_loss.readdressed_nodes(cluster, state):
        fix = run("readdress").remark("to move the members there")
        problem = f"the inventory has new addresses for {', '.join(moved)}"
        yield Finding("new-address", problem, fix, traits=Trait.CAN_WAIT)
    elif allows(cluster, "readdress"):
        yield from outdated_peer_urls(cluster, state)
    yield from _of_kinds(faults, Fault.MEMBERSHIP)
    if not is_managed(cluster):
        yield from _of_kinds(faults, Fault.LEARNER)
    if allows(cluster, "upgrade"):
        yield from _releases(cluster, state)
    if not any(NOSPACE in row.alarms for row in rows):  # the alarm has its own advice
        yield from _nearly_full(cluster, state)
    for row in rows:
        if row.applied_lag is not None and row.applied_lag > MAX_LAG:
            problem = f"{row.name} is {row.applied_lag} entries behind: it has just started, or is slow"
            yield Finding("behind", problem, run("diagnose").which("looks for the cause"))


def _releases(cluster: ClusterSpec, state: ClusterState) -> Iterator[Finding]:
    yield from _mixed_versions(cluster, state)
    yield from downgrade_notes(state)
    if leaving := leaving_v2(cluster, state):
        problem = f"an upgrade has left the v2 API only in part, and its temporary settings are on {', '.join(leaving)}"
        yield Finding("upgrade-unfinished", problem, run("upgrade", to=str(newest("3.6"))))


def _even_voters(cluster: ClusterSpec, state: ClusterState) -> Iterator[Finding]:
    """Advise an odd number of voters, unless the inventory already has the next node."""
    voters = len(state.voters)
    is_final = len(cluster.nodes) <= voters and not cluster.leaving  # no node waits to join or to leave
    if voters and voters % 2 == 0 and is_final and allows(cluster, "add-node"):
        fix = by_hand("add another node to the inventory").then(run("add-node"))
        yield Finding("even-voters", f"{voters} voters tolerate no more failures than {voters - 1}", fix)


def _several_clusters(state: ClusterState) -> Iterator[Finding]:
    if description := several_clusters(state):
        yield Finding(
            "several-clusters", description, details=("Only one of them can be the inventory's cluster",)
        )
        yield from (finding.of(name) for name, finding in advise_other_clusters(state).items())


def _without_cluster(cluster: ClusterSpec, state: ClusterState, store_record: str) -> Finding | None:
    """Describe hosts that show nothing of this cluster."""
    if store_record:
        problem = f"no host shows that it was ever a member, but certs/{cluster.name} records {store_record}"
        details = ("The cluster's data is lost or not mounted",)
        return Finding("hosts-blank", problem, by_hand(data_loss.ALL_DATA_LOST), details)
    if unowned := data_loss.unowned_data(state):
        problem = f"{cluster.paths.data} on {' '.join(unowned)} holds the data of an unknown etcd cluster"
        fix = steps(
            "leave it untouched, because it may be the last copy",
            "for a new cluster, list other hosts in `nodes`",
        )
        return Finding("unknown-data", problem, fix)
    if not state.hosts:
        return Finding("unreachable", "no host could be checked, so the state of the cluster is unknown")
    if len(data_loss.never_deployed(state)) == len(state.hosts):
        return Finding("not-installed", f"etcd is not installed on {' '.join(state.hosts)}", run("deploy"))
    return None


def _lost_quorum(cluster: ClusterSpec, state: ClusterState) -> Finding:
    """Describe the outage. If each stopped member fails at its start, their own findings come first."""
    stopped = [host for host in state.hosts.values() if not host.unit.running]
    starts_fail = stopped and not state.unreachable and all(map(fails_to_start, stopped))
    settings_hide_data = all(host.overrides and host.data is Data.UNKNOWN for host in stopped)
    if starts_fail and (settings_hide_data or data_loss.quorum_has_data(cluster, state)):
        return EXPLAINED_OUTAGE
    if starts_fail and data_loss.may_be_new(cluster, state):
        return replace(EXPLAINED_OUTAGE, details=(data_loss.UNLESS_NEW,))
    return replace(
        _outage(cluster, state), layer=Layer.WARNING if starts_fail and not state.formed else Layer.MEMBER
    )


def _outage(cluster: ClusterSpec, state: ClusterState) -> Finding:
    if any(endpoint.leader for endpoint in state.endpoints.values()):
        return Finding(
            "no-quorum",
            "no member responds to a linearizable read: writes have stopped until a majority is back",
        )
    fix = data_loss.advise_start_or_replace(cluster, state)
    if not (state.endpoints or any(host.health.lacks_leader for host in state.hosts.values())):
        if fix.only_reads:  # there is nothing to start or to rebuild
            return Finding("no-quorum", "no member responds, although all of them run")
        return Finding("no-quorum", "no member responds", fix)
    if data_loss.quorum_has_data(cluster, state) and not data_loss.majority_readdressed(cluster, state):
        return Finding(
            "no-quorum",
            "there is no leader: a majority of the voters must run and reach each other on the peer port",
        )
    return Finding("no-quorum", "there is no leader", fix)


def _unlisted_voters(state: ClusterState, rows: Sequence[StatusRow]) -> Iterator[Finding]:
    """Without a quorum, name the voters that count for it although the inventory does not have them."""
    voters = {member.id for member in state.last_members if not member.learner}
    for row in rows:
        if row.node is None and row.id in voters and not state.has_quorum:
            problem = (
                f"{row.error}, but it is one of {len(voters)} voters, so a quorum needs {quorum(len(voters))}"
            )
            yield Finding("not-in-inventory", problem, by_hand("if it exists, start it"))


def _auth_denials(cluster: ClusterSpec, state: ClusterState) -> Iterator[Finding]:
    nodes = ", ".join(state.denied)
    if nodes and not has_store(cluster):
        yield Finding("auth-denied", f"etcd's auth denies access on {nodes}", by_hand(auth.GIVE_PASSWORD))
    elif nodes:
        effect = "Until that is fixed, versions, sizes and lag are unknown, and `deploy` restarts no member"
        fix = auth.advise_users(state.denied, cluster.paths.etcdctl)
        yield Finding(
            "auth-denied", f"etcd's auth denies etcdctl-remote access on {nodes}", fix, details=(effect,)
        )


def _mixed_versions(cluster: ClusterSpec, state: ClusterState) -> Iterator[Finding]:
    members = sorted(state.endpoints.keys() - outsiders(cluster, state))
    nodes_by_version = grouped((state.endpoints[node].version, node) for node in members)
    if len(nodes_by_version) > 1:
        versions = sorted(nodes_by_version, key=version_key)
        listing = ", ".join(f"{version} on {' '.join(nodes_by_version[version])}" for version in versions)
        releases = [Version(*key) for key in map(version_key, versions) if key] or [cluster.version]
        fix = NO_FIX if downgrade_target(state) else advise_one_version(releases, cluster.version)
        effect = "The cluster runs as the lowest version until all members match"
        yield Finding("mixed-versions", f"mixed versions: {listing}", fix, details=(effect,))


def _nearly_full(cluster: ClusterSpec, state: ClusterState) -> Iterator[Finding]:
    for node in cluster.nodes:
        host = state.hosts.get(node.name)
        limit = running_quota(node, host) if host else None
        if not (host and (endpoint := host.endpoint) and limit) or used_share(node, host) < NEARLY_FULL_SHARE:
            continue
        fix = run("defrag")
        if not is_filled_by_free_pages(node, host):
            compact = run("compact", revision=endpoint.revision).then(fix)
            fix = steps(
                by_hand(f"delete keys, to stay below its {size(limit)}").or_else(advise_raising(host)),
                when("if `usage` shows that old history fills it", compact),
            )
        shares = (
            f"{100 * endpoint.db_size // limit} % of its quota ({100 * endpoint.db_in_use // limit} % in use)"
        )
        yield Finding("quota-nearly-full", f"the database of {node.name} fills {shares}", fix)
