"""Refuse the *foreign* hosts, if the quick check in `ownership_checks.py` has failed.

A host is foreign if its unit has another cluster's token, or if it has *another installation*: an etcd that we did not
install. `adopt` takes such an installation over, so during an adoption the hosts are a mix of both.
"""

from collections.abc import Mapping
from dataclasses import replace

from ...desired.inventory.model import ClusterSpec
from ...desired.inventory.other_installation import adopt_command, advise_attaching, advise_both_ways
from ...desired.layout import Layout
from ...errors import NotOurs
from ...local.installed import page
from ...observed.host.answer import parse
from ...observed.observe import Question, command
from ...observed.state import ClusterState, HostState
from ...remote.host import Host
from ..rollout import lost_certificates
from ..rollout.checks.identity import (
    ADOPTION_ADVICE,
    advise_attached_repair,
    describe_adoption,
    refuse_adoption,
    refuse_early_repair,
)
from ..rollout.traces import has_traces, trace_paths
from ..session import ownership
from ..session.session import Session
from ..session.task_policy import TaskPolicy

PACKAGE_PAGE = f'{page("docs/troubleshooting.md")}, "An etcd package is installed"'
LEAVE_HINT = (
    "Otherwise leave that etcd as it is, and put other hosts in `nodes` (or choose another `paths.data`, if only its "
    "data is left). To copy its data to those, save a snapshot with its own etcdctl, then run "
    f"`restore --from FILE --foreign`. If it came with a package, see {PACKAGE_PAGE}"
)
STRAY_HINT = "if that etcd is needed, give the node another host. Otherwise stop and disable it, and move its data aside"
"""For a host beside this cluster's members. To adopt or restore that etcd would replace their data."""
OTHER_CLUSTER_HINT = (
    "to manage another cluster, use its own inventory (`-i FILE`) and certs folder; "
    "for a new cluster, put other hosts in `nodes`"
)


def keep_own_hosts(session: Session, policy: TaskPolicy, token: str | None, *, timeout: float) -> Session:
    """Return the session with only this cluster's hosts, or raise NotOurs. Without a `token`, the cluster's name decides."""
    cluster = session.cluster
    generation = session.certs.readable()
    hosts = _observe_hosts(session, timeout)
    if has_traces(cluster, ClusterState(hosts)):  # of an unfinished task, such as a restore
        session = replace(session, found_unfinished=True)
    expects_other_installation = policy.adopts or policy.replaces_other
    other_installations = {
        name: reason
        for name, host in hosts.items()
        if not expects_other_installation and (reason := ownership.other_installation_reason(cluster, host))
    }
    _refuse_open_adoption(cluster, policy, hosts, has_other_installation=bool(other_installations))
    reasons = {name: ownership.other_cluster_reason(cluster, host, token) for name, host in hosts.items()}
    foreign = {name: reason for name, reason in reasons.items() if reason} | other_installations
    if generation and any(ownership.matches_store(generation, host) for host in hosts.values()):
        session = session.with_proven_store()
    if not foreign:
        return session
    _refuse_whole_cluster(cluster, token, hosts, other_installations)
    hint = _advise(cluster, policy, hosts, foreign, other_installations)
    some_are_ours = foreign.keys() != hosts.keys()
    if some_are_ours and not policy.needs_all_hosts:
        return session.without({name: NotOurs(f"{name}: {reason}", hint) for name, reason in foreign.items()})
    foreign_data = {
        name: reason
        for name, host in hosts.items()
        if (reason := ownership.foreign_data_reason(cluster, host, token or host.token or ""))
    }
    raise NotOurs.unchanged(
        f"{cluster.source} lists hosts that do not belong to the cluster {cluster.name}",
        hint,
        dict(sorted((foreign_data | foreign).items())),
    )


def _refuse_whole_cluster(
    cluster: ClusterSpec, token: str | None, hosts: Mapping[str, HostState], others: Mapping[str, str]
) -> None:
    """Refuse a wrong store, and a cluster that awaits its adoption. `others` are the other installations."""
    if ownership.store_is_wrong(cluster, token, hosts.values()):
        raise NotOurs.unchanged(
            f"{cluster.name} was not deployed with the certificates in certs/{cluster.name}",
            "if another folder has deployed the cluster anew, get its certificate store with the tasks certs.backup and "
            "certs.restore. Otherwise, "
            f"{lost_certificates.advise_restore(cluster)}. A restore moves the current folder aside. If these hosts "
            "belong to another cluster with the same name, put the right hosts in `nodes` instead",
        )
    if cluster.paths.config == Layout.ADOPTED_CONFIG and others.keys() == hosts.keys():
        raise NotOurs.unchanged(
            f"{cluster.name} is not adopted yet",
            f"run `adopt` to take it over. If members are down, first {advise_attached_repair(cluster)}",
            others,
        )


def _refuse_open_adoption(
    cluster: ClusterSpec, policy: TaskPolicy, hosts: Mapping[str, HostState], *, has_other_installation: bool
) -> None:
    # Half prepared: `adopt` has noted the old unit, but not installed ours. A rebuild would leave both units enabled.
    half_prepared = any(Layout.OLD_UNIT_NAME in host.paths and not host.installed for host in hosts.values())
    if policy.during_adoption and (has_other_installation or half_prepared):
        refuse_early_repair(cluster, hosts)
    may_run_during_adoption = policy.adopts or (policy.during_adoption and not has_other_installation)
    if policy.checks_as_change and not may_run_during_adoption:
        refuse_adoption(hosts)


def _advise(
    cluster: ClusterSpec,
    policy: TaskPolicy,
    hosts: Mapping[str, HostState],
    foreign: Mapping[str, str],
    other_installations: Mapping[str, str],
) -> str:
    """Say what to do about the `foreign` hosts: those with `other_installations`, and those of another cluster."""
    if describe_adoption(hosts) and foreign.keys() == other_installations.keys():  # half adopted
        return ADOPTION_ADVICE
    may_replace = policy.task == "deploy" and not any(host.marker for host in hosts.values())
    adopt = "`adopt`" if cluster.paths.config == Layout.ADOPTED_CONFIG else adopt_command(cluster)
    ways = advise_both_ways(cluster) if may_replace else f"to look at that etcd, {advise_attaching(cluster)}"
    ways += f". To take a working cluster over, run {adopt}"
    has_members = any(host.marker for name, host in hosts.items() if name not in foreign)
    hints = [STRAY_HINT if has_members else f"{ways}. {LEAVE_HINT}"] if other_installations else []
    if foreign.keys() != other_installations.keys():
        hints.append(OTHER_CLUSTER_HINT)
    return "; ".join(hints)


def _observe_hosts(session: Session, timeout: float) -> Mapping[str, HostState]:

    def observe(host: Host) -> HostState:
        paths = (session.cluster.paths.identity, Layout.OLD_UNIT_NAME, *trace_paths(session.cluster))
        question = Question(session.cluster.node(host.name), paths, etcdctl=False)
        return parse(host.name, host.run(replace(command(session.cluster, question), timeout=timeout)).text)

    hosts, _ = session.fleet.ask_all(observe, "observe")
    return hosts
