"""Restart the members with another release, one at a time, and say how far that got when it fails."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from contextlib import contextmanager

from ..desired.inventory.model import ClusterSpec, Version
from ..errors import Failed, Interrupted, Locked, Problem, Refused, Unreachable, UsageError
from ..observed.state import ClusterState
from ..plan import agreed
from ..plan.step import Plan
from .releases.put_back import fallback, put_back
from .releases.steps import GO_ON, Road, installed
from .session import Session


def take_turn(session: Session, road: Road, version: Version, todo: Plan, now: ClusterState) -> None:
    """Restart one member with another release; put it back on what it ran if it does not come back."""
    back = fallback(road, version, now, todo.stages[-1].hosts[0])
    try:
        session.execute(todo, now)
    except Interrupted:
        raise
    except Problem as problem:
        put_back(session, road, back, problem)


@contextmanager
def under_way(session: Session, cluster: ClusterSpec, before: ClusterState) -> Iterator[None]:
    """Say of whatever ends a course who runs what by then, and how to go on; not where all is as it was `before`."""
    try:
        yield
    except (Locked, Interrupted):
        raise
    except Problem as problem:
        try:
            now = session.observe({node.name: (_link(cluster),) for node in cluster.nodes})
        except Problem:
            raise problem from None
        old, new = _releases(cluster, before), _releases(cluster, now)
        back = agreed.going_back(now)
        if all(old[name] == new[name] for name in new) and back == agreed.going_back(before):
            raise
        kind = Unreachable if isinstance(problem, Unreachable) else Failed
        # Where a refusal claims that nothing was changed, that is true only of its own step.
        refused = isinstance(problem, Refused | UsageError)
        said = f"a later step was refused ({problem.what})" if refused else problem.message
        raise kind(
            f"{said}; by now it is "
            + told(installed(cluster, now), now.unreachable)
            + (f", and a downgrade to {back} is under way" if back else ""),
            problem.with_rerun(GO_ON),
            problem.hosts,
            rerun=True,
        ) from problem


def _link(cluster: ClusterSpec) -> str:
    return f"{cluster.paths.bin}/etcd"


def _releases(cluster: ClusterSpec, now: ClusterState) -> dict[str, tuple[Version | None, str | None]]:
    """Name what each host that is seen runs, and what it would start next."""
    runs = installed(cluster, now)
    links = {name: host.paths.get(_link(cluster)) for name, host in now.hosts.items()}
    return {name: (runs.get(name), link.target if link else None) for name, link in links.items()}


def told(runs: Mapping[str, Version], unseen: Collection[str]) -> str:
    """Say who has which release, the oldest first."""
    by = {
        version: [name for name in sorted(runs) if runs[name] == version] for version in sorted(runs.values())
    }
    said = [f"etcd {version} on {' '.join(names)}" for version, names in by.items()]
    return ", ".join([*said, *(f"{name} is not seen" for name in sorted(unseen))])


def refuse_repeated(todo: Plan, last: Plan | None) -> None:
    """End a run whose last turn has left all that it did to be done again: it would go on for ever."""
    if last and [stage.steps for stage in todo.stages] == [stage.steps for stage in last.stages]:
        steps = {step.host: str(step) for stage in todo.stages for step in stage.steps}
        raise Failed("what was done did not last", f"see who changes it back; then {GO_ON}", steps)
