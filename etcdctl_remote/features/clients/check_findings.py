"""The findings of `check` for the clients: whether a deploy could give each its files, on each of its hosts."""

from __future__ import annotations

from collections.abc import Iterator

from ...engine.preflight.host_checks import RECORDED
from ...engine.session.session import Session
from ...errors import Problem, message_without_host
from ...observed.host.findings import Finding, Grade
from ..patroni import patroni
from . import notes
from .state import observe_directories, places_of


def findings(session: Session) -> Iterator[Finding]:
    delivered, problems = observe_directories(session)
    for client in session.cluster.clients:
        for place in places_of(client):
            if place in problems:
                yield Finding(place.host, "client", Grade.FAIL, f"{client.name}: {problems[place]}")
            elif delivered[place].deleted_mount:  # a container has mounted files that are gone
                yield Finding(place.host, "client", Grade.WARN, notes.deleted_mount(place))
            else:
                yield Finding(place.host, "client", Grade.PASS, f"{client.name}: {client.to}")
    yield from _recorded_keys(session)
    yield from _old_patroni(session)


def _recorded_keys(session: Session) -> Iterator[Finding]:
    """Fail for each client's host where sudo logs input, and so an uploaded key. The nodes have this check already."""
    fleet, _ = session.client_hosts()
    hosts = {name: host for name, host in fleet.hosts.items() if name not in session.fleet.hosts}
    for name, problem in fleet.spread(hosts, lambda host: host.refuse_recorded()).items():
        if isinstance(problem, Problem):
            yield Finding(
                name, RECORDED, Grade.FAIL, f"{message_without_host(name, problem)} → {problem.hint}"
            )


def _old_patroni(session: Session) -> Iterator[Finding]:
    """Report each Patroni that would fail with auth. This is only a warning: a deploy goes on if that danger is accepted."""
    cluster = session.cluster
    if not cluster.auth:
        return
    for name, version in patroni.read_versions(session).items():
        if version:
            for why in patroni.failures(version, cluster.version, debians=cluster.release.from_distribution):
                yield Finding(name, "client", Grade.WARN, f"Patroni {version} {why}")
