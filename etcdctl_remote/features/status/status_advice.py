"""The advice that `status` prints: one finding for each problem, the most serious first."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence

from ...desired.etcd.versions import newest
from ...desired.inventory.abilities import allows, has_store, is_managed
from ...desired.inventory.model import ClusterSpec, Version
from ...observed.basis import Basis
from ...observed.data.quota import NEARLY_FULL_SHARE, advise_raising, running_quota
from ...observed.data.v2_store import leaving_v2
from ...observed.diagnosis import data_loss
from ...observed.diagnosis.faults import Diagnosis, Fault, diagnose
from ...observed.diagnosis.finding import Layer, StatusFinding, seen_findings
from ...observed.diagnosis.mixed_versions import advise_one_version, downgrade_notes, version_key
from ...observed.diagnosis.new_address import outdated_peer_urls
from ...observed.diagnosis.other_clusters import advise_other_clusters, several_clusters
from ...observed.diagnosis.split import describe_split
from ...observed.diagnosis.start_obstacles import obstacles
from ...observed.health import StatusRow
from ...observed.member import auth
from ...observed.member.alarms import NOSPACE, active_alarms
from ...observed.state import ClusterState, quorum
from ...values.codes import Coded, with_code
from ...values.quantities import size

MAX_LAG = 1000
"""How many raft entries a member must be behind to be reported. A cluster under load is always a few hundred
apart, and etcd itself refuses to promote a learner only below 90 % of the leader's index."""


def advise(
    cluster: ClusterSpec,
    state: ClusterState,
    rows: Sequence[StatusRow],
    store_record: str = "",
    pending: Collection[str] = (),
    explained: Collection[str] = (),
) -> tuple[StatusFinding, ...]:
    """Return the findings about the members; none for a healthy cluster.

    `store_record` describes the cluster as the certificate store remembers it. It is only given if no host remembers it.
    `pending` are the nodes of an unfinished removal or replacement. Any other task for them could undo that change.
    `explained` are the nodes whose connections fail for a cause that the caller names. They get no advice for being down.
    """
    if split := describe_split(state):
        return tuple(seen_findings(Layer.MEMBER, [Coded("several-clusters", split)]))
    members_answer = state.has_quorum or state.denied  # a denial by etcd's auth is an answer too
    faults = [diagnosis for diagnosis in diagnose(cluster, state) if diagnosis.row.node not in pending]
    # A member with an expired certificate looks dead, but works over its open connections until it is restarted.
    expired = [row for row in rows if row.cert_days is not None and row.cert_days < 0]
    renewable = rows if has_store(cluster) else ()  # the caller advises on an attached cluster's certificates
    overdue = [row for row in renewable if row in expired and row.node not in explained]
    with_known_cause = {*explained, *(row.node for row in expired)}
    cut_off = set(state.up_but_not_serving) & with_known_cause
    caller_explains_outage = bool(explained and cut_off)

    advice = list(with_code("certificate-expired", _advise_renewal(overdue)))
    advice += _advice_for(faults, Fault.COPY)
    advice += _advice_for(faults, Fault.DATA_GONE)
    advice += _advice_for(faults, Fault.WRONG_LIST)
    advice += with_code("several-clusters", _advise_several_clusters(state))
    if not (members_answer or caller_explains_outage or data_loss.quorum_may_be_unasked(cluster, state)):
        advice += _advise_lost_quorum(cluster, state, store_record)
    advice += with_code("not-in-inventory", _unlisted_voters(state, rows))
    advice += with_code("auth-denied", _auth_denials(cluster, state))
    advice += _advise_down_members(state, faults, cut_off)
    if members_answer:
        advice += _advice_needing_quorum(cluster, state, rows, faults)
    advice += _advice_for(faults, Fault.RISK)
    if members_answer and not pending:
        advice += with_code("even-voters", _even_voters(cluster, state))
    return tuple(_to_finding(line, faults) for line in advice)


def _advise_down_members(
    state: ClusterState, faults: Sequence[Diagnosis], cut_off: set[str]
) -> Iterable[Coded]:
    """Advise on down members, except the `cut_off` ones. If the quorum is lost with those, skip all that only wait."""
    have_cost_quorum = cut_off and not state.may_have_quorum
    excused = set(state.up_but_not_serving if have_cost_quorum else cut_off)
    excused -= {name for name, host in state.hosts.items() if obstacles(host)}  # obstacles are always shown
    return _advice_for([diagnosis for diagnosis in faults if diagnosis.row.node not in excused], Fault.DOWN)


def _to_finding(advice: Coded, faults: Iterable[Diagnosis]) -> StatusFinding:
    origins = [diagnosis for diagnosis in faults if diagnosis.advice == advice]
    nodes = tuple(origin.row.node for origin in origins if origin.row.node)
    is_inferred = advice.code == "needs-repair" and any(origin.fault is Fault.RISK for origin in origins)
    return StatusFinding(advice, Layer.MEMBER, Basis.INFERRED if is_inferred else Basis.SEEN, nodes)


def _advice_for(faults: Sequence[Diagnosis], fault: Fault) -> Iterable[Coded]:
    return dict.fromkeys(diagnosis.advice for diagnosis in faults if diagnosis.fault is fault)  # each once


def _advice_needing_quorum(
    cluster: ClusterSpec, state: ClusterState, rows: Sequence[StatusRow], faults: Sequence[Diagnosis]
) -> Iterator[Coded]:
    yield from with_code("alarm", map(str, active_alarms(state, rows)))
    if moved := data_loss.readdressed_nodes(cluster, state):
        message = f"the inventory has new addresses for {', '.join(moved)}"
        yield Coded("new-address", f"{message}: run `readdress` to move the members there")
    elif allows(cluster, "readdress"):
        yield from outdated_peer_urls(cluster, state)
    yield from _advice_for(faults, Fault.MEMBERSHIP)
    if not is_managed(cluster):
        yield from _advice_for(faults, Fault.LEARNER)
    if allows(cluster, "upgrade"):
        yield from _advise_releases(cluster, state)
    if not any(NOSPACE in row.alarms for row in rows):  # the alarm has its own advice
        yield from with_code("quota-nearly-full", _nearly_full(cluster, state))
    yield from with_code("behind", _advise_lag(rows))


def _advise_releases(cluster: ClusterSpec, state: ClusterState) -> Iterator[Coded]:
    yield from with_code("mixed-versions", _advise_mixed_versions(cluster, state))
    yield from with_code("downgrade-unfinished", downgrade_notes(state))
    if leaving := leaving_v2(cluster, state):
        message = f"an upgrade has left the v2 API only in part, and its temporary settings are on {', '.join(leaving)}"
        yield Coded("upgrade-unfinished", f"{message}: run `upgrade --to {newest('3.6')}`")


def _even_voters(cluster: ClusterSpec, state: ClusterState) -> Iterator[str]:
    """Advise an odd number of voters, unless the inventory already has the next node."""
    voters = len(state.voters)
    is_final = len(cluster.nodes) <= voters and not cluster.leaving  # no node waits to join or to leave
    if voters and voters % 2 == 0 and is_final and allows(cluster, "add-node"):
        yield (
            f"{voters} voters tolerate no more failures than {voters - 1}: "
            "add another node to the inventory, then run `add-node`"
        )


def _advise_several_clusters(state: ClusterState) -> Iterator[str]:
    if description := several_clusters(state):
        yield f"{description}. Only one of them can be the inventory's cluster"
        yield from (f"{name} {advice}" for name, advice in advise_other_clusters(state).items())


def _advise_lost_quorum(cluster: ClusterSpec, state: ClusterState, store_record: str) -> Iterator[Coded]:
    if store_record:
        message = f"no host shows that it was ever a member, but certs/{cluster.name} records {store_record}"
        yield Coded("hosts-blank", f"{message}. {data_loss.ALL_DATA_LOST}")
    elif unowned := data_loss.unowned_data(state):
        yield Coded(
            "unknown-data",
            f"{cluster.paths.data} on {' '.join(unowned)} holds the data of an unknown etcd cluster. It may be the last "
            "copy, so leave it untouched. For a new cluster, list other hosts in `nodes`",
        )
    elif state.hosts and len(data_loss.never_deployed(state)) == len(state.hosts):
        yield Coded("not-installed", f"etcd is not installed on {' '.join(state.hosts)}: run `deploy`")
    elif not state.hosts:
        yield Coded("unreachable", "no host could be checked, so the state of the cluster is unknown")
    elif not (state.endpoints or any(host.health.lacks_leader for host in state.hosts.values())):
        fix = data_loss.advise_start_or_replace(cluster, state)
        if isinstance(fix, data_loss.NoneToStart):
            yield Coded("no-quorum", "no member responds, although all of them run")
        else:
            yield Coded("no-quorum", "no member responds").with_fix(fix, joint=": ")
    elif not any(endpoint.leader for endpoint in state.endpoints.values()):
        if data_loss.quorum_has_data(cluster, state) and not data_loss.majority_readdressed(cluster, state):
            fix = "a majority of the voters must run and reach each other on the peer port"
        else:
            fix = data_loss.advise_start_or_replace(cluster, state)
        yield Coded("no-quorum", "there is no leader").with_fix(fix, joint=": ")
    else:
        message = "no member responds to a linearizable read: writes have stopped until a majority is back"
        yield Coded("no-quorum", message)


def _unlisted_voters(state: ClusterState, rows: Sequence[StatusRow]) -> Iterator[str]:
    """Without a quorum, name the voters that count for it although the inventory does not have them."""
    if state.has_quorum:
        return
    voters = {member.id for member in state.last_members if not member.learner}
    for row in rows:
        if row.node is None and row.id in voters:
            yield (
                f"{row.error}, but it is one of {len(voters)} voters, so a quorum needs {quorum(len(voters))}. If it "
                "exists, start it"
            )


def _auth_denials(cluster: ClusterSpec, state: ClusterState) -> Iterator[str]:
    if state.denied and not has_store(cluster):
        yield f"etcd's auth denies access on {', '.join(state.denied)}: {auth.GIVE_PASSWORD}"
    elif state.denied:
        yield (
            f"etcd's auth denies etcdctl-remote access on {', '.join(state.denied)}. Until that is fixed, versions, "
            "sizes and lag are unknown, and `deploy` restarts no member. To fix it: "
            f"{auth.advise_users(state.denied, cluster.paths.etcdctl)}"
        )


def _advise_mixed_versions(cluster: ClusterSpec, state: ClusterState) -> Iterator[str]:
    nodes_by_version: dict[str, list[str]] = {}
    for node, endpoint in sorted(state.endpoints.items()):
        nodes_by_version.setdefault(endpoint.version, []).append(node)
    if len(nodes_by_version) > 1:
        versions = sorted(nodes_by_version, key=version_key)
        listing = ", ".join(f"{version} on {' '.join(nodes_by_version[version])}" for version in versions)
        releases = [Version(*key) for key in map(version_key, versions) if key] or [cluster.version]
        is_downgrading = any(downgrade_notes(state))  # that has its own advice
        fix = "" if is_downgrading else f": {advise_one_version(releases, cluster.version)}"
        yield f"mixed versions: {listing}. The cluster runs as the lowest version until all members match{fix}"


def _nearly_full(cluster: ClusterSpec, state: ClusterState) -> Iterator[str]:
    for node in cluster.nodes:
        host = state.hosts.get(node.name)
        limit = running_quota(node, host) if host else None
        if not (host and (endpoint := host.endpoint) and limit):
            continue
        if endpoint.db_size >= NEARLY_FULL_SHARE * limit:
            share = 100 * endpoint.db_size // limit
            share_in_use = 100 * endpoint.db_in_use // limit
            fix = "run `defrag`"
            if endpoint.db_in_use >= NEARLY_FULL_SHARE * limit:
                fix = (
                    f"delete keys, or raise the quota. It runs with {size(limit)}: {advise_raising(host)}. "
                    "If `usage` shows that old history fills it, discard that with "
                    f"`compact --revision {endpoint.revision}`, then run `defrag`"
                )
            yield f"the database of {node.name} fills {share} % of its quota ({share_in_use} % in use): {fix}"


def _advise_lag(rows: Sequence[StatusRow]) -> Iterator[str]:
    for row in rows:
        if row.applied_lag is not None and row.applied_lag > MAX_LAG:
            yield (
                f"{row.name} is {row.applied_lag} entries behind: it has just started, or is slow. `diagnose` looks "
                "for the cause"
            )


def _advise_renewal(rows: Sequence[StatusRow]) -> Iterator[str]:
    for row in rows:
        yield f"{row.node}: a certificate has expired. Run `rotate-certs` to renew it"
