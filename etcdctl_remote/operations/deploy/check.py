"""Preflight: look for everything that can make a deploy fail."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from functools import partial

from ...desired.inventory.model import ClusterSpec
from ...errors import NotOurs, Problem, Unreachable, bare
from ...observed.diagnosis.member import describe_cause, find_cause
from ...observed.diagnosis.other_clusters import describe_clone, describe_other_data
from ...observed.host.findings import Finding, Grade
from ...observed.state import ClusterState
from ...plan.journal import operator
from ...preflight import checks
from ...preflight.release import LAPTOP
from ...remote.lock import beside
from ..clients.findings import findings as client_findings
from ..rollout.stability import SHORT_SETTLE, settled
from ..rollout.trials.connection_faults import wrong_certificates
from ..session.cache import cache_dir
from ..session.progress import StageReporter
from ..session.session import Session

PARTS = 4
"""The slow parts of a check: the hosts, the unit, the connections and the disks."""


def check(session: Session) -> tuple[Finding, ...]:
    """Run every check on every node and client. An unreachable host is a finding, and the others are still checked."""
    lost = tuple(
        Finding(name, "owner" if isinstance(problem, NotOurs) else "ssh", Grade.FAIL, _line(name, problem))
        for name, problem in session.unreachable.items()
    )
    said = tuple(Finding(LAPTOP, "inventory", Grade.WARN, line) for line in session.cluster.warnings)
    if session.access.behind:
        said += (Finding(LAPTOP, "store", Grade.WARN, "the certificate store is an old copy: see `status`"),)
    if not session.fleet.hosts:
        return (*said, *lost, *client_findings(session))
    known = tuple(node for node in session.cluster.nodes if node.address)
    seen = replace(session, cluster=replace(session.cluster, nodes=known))
    fleet = beside(seen.fleet, f"a check by {operator()}")
    part = partial(StageReporter(session, PARTS).stage, where="hosts", things=True)
    scope = checks.Scope(
        disk=True, units=tuple(fleet.hosts), cache=cache_dir(), part=lambda what, size: part(what, size=size)
    )
    found = checks.run(seen.cluster, seen.certs.prepare(), fleet, scope)
    on_disk = seen.observer.certificates()
    causes = [
        Finding(name, "member", Grade.FAIL, why) for name, why in wrong_certificates(seen, on_disk).items()
    ]
    state = seen.observer.with_unusable(seen.observer.examined(settled(seen, within=SHORT_SETTLE)), on_disk)
    return (
        *said,
        *lost,
        *causes,
        *(each for each in found if not ((causes or session.access.behind) and each.tls)),
        *_members(seen.cluster, state),
        *client_findings(session),
    )


def _members(cluster: ClusterSpec, state: ClusterState) -> Iterator[Finding]:
    """Report what `status` finds on the host of an installed member. A failure that a deploy prevents is a warning."""
    for name in state.hosts:
        if copy := describe_clone(state, name) or describe_other_data(state, state.hosts[name]):
            yield Finding(name, "member", Grade.FAIL, f"this host {copy}")
        elif found := find_cause(cluster, state, name):
            result = Grade.WARN if found.by_deploy and not state.hosts[name].overrides else Grade.FAIL
            yield Finding(name, "member", result, f"{name} {describe_cause(cluster, state, name)}")


def _line(host: str, problem: Problem) -> str:
    kind = "" if isinstance(problem, Unreachable | NotOurs) else f"{type(problem).__name__}: "
    return f"{kind}{bare(host, problem)}" + (f" → {problem.hint}" if problem.hint else "")
