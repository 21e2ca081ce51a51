"""Check that the hosts in an inventory belong to its cluster. Every task does this first.

An inventory may be a half-edited copy, or name hosts that run an etcd of another installation. Without this
check a task would show, back up or stop another cluster, or advise replacing it with an empty one.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

from ... import scripts
from ...desired.layout import Layout
from ...errors import NotOurs, answered
from ...local.installed import page
from ...observed.host.answer import parse
from ...observed.observe import Question, command
from ...observed.state import ClusterState, HostState
from ...remote.host import Command, Host
from ..rollout import lost_certificates
from ..rollout.checks.identity import look_command, refuse_adoption
from ..session import ownership
from ..session.duties import Duties, StoreUse
from ..session.session import Session
from ..unfinished.traces import has_traces, trace_paths

SECONDS = 10.0
"""Seconds for a host to report its cluster. A slower host is left to the task, which may be there to fix it."""

UNUSED = f'{page("docs/troubleshooting.md")}, "An etcd package is installed"'
LEAVE = (
    "to take that cluster over, run {}. Otherwise leave that etcd as it is; no other task changes it. "
    "For a new cluster, put other hosts in `nodes` (or choose another "
    "`paths.data`, if only its data is left). To copy its data to a new cluster on other hosts, save a snapshot with "
    "its own etcdctl, then run `restore --from FILE --foreign`. If it came with a package and was never used, "
    f"see {UNUSED}"
)
OTHER = (
    "to manage another cluster, use its own inventory (`-i FILE`) and certs folder; "
    "for a new cluster, put other hosts in `nodes`"
)


def refuse_others(session: Session, duties: Duties) -> Session:
    """Refuse hosts of another cluster or installation. Unless the task needs all hosts, leave them out if any remain."""
    by_name = duties.adopts or duties.store is StoreUse.REPLACES
    cluster, held = session.cluster, session.certs.readable()
    token = held.token if held and not by_name else None
    if token and _all_ours(session, token):
        return _proven(session)
    seen = _looked(session)
    if has_traces(cluster, ClusterState(seen)):
        session = replace(session, found_unfinished=True)
    installed = {
        name: what
        for name, host in seen.items()
        if not duties.adopts and (what := ownership.other_installation_reason(cluster, host))
    }
    if duties.mode == "change" and not duties.adopts and (installed or not duties.during_adoption):
        refuse_adoption(seen)
    reasons = {name: ownership.other_cluster_reason(cluster, host, token) for name, host in seen.items()}
    others = {name: what for name, what in reasons.items() if what} | installed
    if held and any(ownership.matches_store(held, host) for host in seen.values()):
        session = _proven(session)
    if not others:
        return session
    if ownership.store_is_wrong(cluster, token, seen.values()):
        raise NotOurs(
            f"{cluster.name} was not deployed with the certificates in certs/{cluster.name}; nothing was changed",
            f"{lost_certificates.advise_restore(cluster)}. A restore moves the current folder aside. If these hosts "
            "belong to another cluster with the same name, put the right hosts in `nodes` instead",
        )
    if cluster.paths.config == Layout.ADOPTED_CONFIG and installed.keys() == seen.keys():
        raise NotOurs(
            f"{cluster.name} is not adopted yet; nothing was changed",
            "run `adopt` to take it over",
            installed,
        )
    adopt = "`adopt`" if cluster.paths.config == Layout.ADOPTED_CONFIG else look_command(cluster)
    hints = [LEAVE.replace("{}", adopt, 1)] if installed else []
    if others.keys() != installed.keys():
        hints.append(OTHER)
    hint = "; ".join(hints)
    if not duties.needs_all_hosts and others.keys() != seen.keys():
        return session.without({name: NotOurs(f"{name}: {what}", hint) for name, what in others.items()})
    rest = {
        name: what
        for name, host in seen.items()
        if (what := ownership.foreign_data_reason(cluster, host, token or host.token or ""))
    }
    raise NotOurs(
        f"{cluster.source} lists hosts that do not belong to the cluster {cluster.name}; nothing was changed",
        hint,
        dict(sorted((rest | others).items())),
    )


def _proven(session: Session) -> Session:
    return replace(session, access=replace(session.access, proven=True))


def _all_ours(session: Session, token: str) -> bool:
    """Whether the hosts that answer in time have our token and our name, and nothing unfinished.

    This common case needs no whole observation.
    """
    cluster = session.cluster
    traces = (Layout.PENDING_CHANGE, cluster.paths.restore_note, Layout.release(cluster.version))
    words = (*cluster.paths.arguments, *traces)
    ask = Command(scripts.load("observe/owner"), words, "observe", writes=False, timeout=SECONDS)

    def ours(host: Host) -> bool:
        seen = parse(host.name, host.run(ask).text)
        return seen.token == token and ownership.has_our_name(cluster, seen)

    found, _ = answered(session.fleet.spread(session.fleet.hosts, ours), "observe")
    return bool(found) and all(found.values())


def _looked(session: Session) -> Mapping[str, HostState]:
    """Look at every host that answers in time."""

    def look(host: Host) -> HostState:
        node = session.cluster.node(host.name)
        question = Question(
            node, (session.cluster.paths.identity, *trace_paths(session.cluster)), etcdctl=False
        )
        return parse(host.name, host.run(replace(command(session.cluster, question), timeout=SECONDS)).text)

    return answered(session.fleet.spread(session.fleet.hosts, look), "observe")[0]
