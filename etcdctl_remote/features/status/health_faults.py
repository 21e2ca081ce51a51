"""What `health` learns by observing the hosts, where the answers of etcdctl do not prove that all is well."""

from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass

from ...desired.inventory.abilities import has_programs
from ...engine.session.session import Session
from ...local.background import start_in_background
from ...observed.connectivity.setup import Port
from ...observed.diagnosis.split import describe_split, serves_alone
from ...observed.state import ClusterState
from ...values.finding import Finding, Trait
from ..backups.newer_records import newer_records
from ..compare.revisions import observed_gap
from .client_urls import address_faults, doubts_client_urls, try_client_urls
from .write_trial import write_faults


@dataclass(frozen=True)
class HealthFaults:
    """What an observation adds to the members' answers."""

    urls: dict[str, str]
    """By node, the URL to show for a host that has changed its address."""
    split: str
    """Why the members no longer form one cluster; empty if they do."""
    by_node: dict[str, Finding]
    """Why a member is unhealthy, whatever it has answered."""


def find_faults(session: Session) -> HealthFaults:
    """Observe the hosts, and test a write through each member that serves reads."""
    # The client URLs are tried only in an attached cluster, which has no programs of ours.
    trying_urls = None if has_programs(session.cluster) else start_in_background(try_client_urls, session)
    state = session.observe()
    comparing = start_in_background(observed_gap, session.fleet, state)
    moves = address_faults(session, state, session.observer.certificates()) if trying_urls else []
    faults = dict(_at_former_addresses(session, moves))
    if trying_urls and doubts_client_urls(state, trying_urls.result()):
        faults |= _closed_to_clients(session, state, [move.node for move in moves])
    no_writes = write_faults(session, state)  # members that serve reads, but take no writes
    gap = comparing.result()  # set if the members stay at different revisions
    faults |= dict.fromkeys(gap.minority, gap.finding) if gap else {}
    faults |= {fault.node: fault for fault in no_writes}
    all_serve = state.serving.keys() == state.hosts.keys()
    if state.has_quorum and (not all_serve or newer_records(session.cluster, state)):
        from .doubtful_data import newer_data_faults  # noqa: PLC0415 (a healthy cluster needs none of this)

        faults |= newer_data_faults(session, state)
    for name, host in state.hosts.items():
        if serves_alone(host):
            faults[name] = Finding("serves-alone", f"{host.endpoint_error}: see `status`")
    urls = {move.node: move.topic for move in moves if move.topic}
    return HealthFaults(urls, str(describe_split(state) or ""), faults)


def _at_former_addresses(session: Session, moves: Iterable[Finding]) -> Iterator[tuple[str, Finding]]:
    """Fail each member whose clients use its host's former address, and warn of other uses of that address.

    We ask a member on its loopback address, and do not check its certificate's names. So we succeed where clients fail.
    """
    for move in moves:
        if move.has(Trait.BLOCKS_CLIENTS):
            yield move.node, move
        else:
            session.ui.warn(move.sentence)


def _closed_to_clients(
    session: Session, state: ClusterState, left_out: Collection[str]
) -> dict[str, Finding]:
    """Fail each member that listens at its advertised URL and lets no client in. Warn of other faults on the way there."""
    from ...engine.session.connectivity import follow_connections  # noqa: PLC0415 (needed only for a doubt)

    test = follow_connections(session, state, left_out, [Port.CLIENT])
    for warning in test.findings(cause for cause in test.causes if not cause.has(Trait.BLOCKS_CLIENTS)):
        session.ui.warn(warning.sentence)
    blocking = (cause for cause in test.causes if cause.has(Trait.BLOCKS_CLIENTS))
    return {cause.node: next(test.findings([cause])) for cause in blocking}
