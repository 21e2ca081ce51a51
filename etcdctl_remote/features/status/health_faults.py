"""What `health` learns by observing the hosts, where the answers of etcdctl do not prove that all is well."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, replace

from ...desired.inventory.abilities import has_programs
from ...engine.session.session import Session
from ...local.background import start_in_background
from ...observed.connectivity.setup import Port
from ...observed.diagnosis.split import describe_split, serves_alone
from ...observed.health import HealthAnswer
from ...observed.host.addresses import AddressFault
from ...observed.state import ClusterState
from ...values.codes import Coded
from ...values.finding import Trait
from ..backups.newer_records import newer_records
from ..compare.revisions import observed_gap
from .client_urls import address_faults, doubts_client_urls, try_client_urls
from .write_trial import write_faults


@dataclass(frozen=True)
class HealthFaults:
    """What an observation adds to the members' answers."""

    answers: dict[str, HealthAnswer]
    """By node, corrected where clients use a host's former address."""
    split: str
    """Why the members no longer form one cluster; empty if they do."""
    by_node: dict[str, Coded]
    """Why a member is unhealthy, whatever it has answered."""


def find_faults(session: Session, answers: dict[str, HealthAnswer]) -> HealthFaults:
    """Observe the hosts, and test a write through each member that serves reads."""
    # The client URLs are tried only in an attached cluster, which has no programs of ours.
    trying_urls = None if has_programs(session.cluster) else start_in_background(try_client_urls, session)
    state = session.observe()
    comparing = start_in_background(observed_gap, session.fleet, state)
    if trying_urls:
        old_addresses = address_faults(session, state, session.observer.certificates())
        answers = _with_former_addresses(session, old_addresses, answers)
        if doubts_client_urls(state, trying_urls.result()):
            answers = _with_client_faults(
                session, state, answers, [fault.finding.node for fault in old_addresses]
            )
    no_writes = write_faults(session, state)  # members that serve reads, but take no writes
    gap = comparing.result()  # set if the members stay at different revisions
    faults = dict.fromkeys(gap.minority, gap.finding.sentence) if gap else {}
    faults |= {fault.node: fault.sentence for fault in no_writes}
    all_serve = state.serving.keys() == state.hosts.keys()
    if state.has_quorum and (not all_serve or newer_records(session.cluster, state)):
        from .doubtful_data import newer_data_faults  # noqa: PLC0415 (a healthy cluster needs none of this)

        faults |= newer_data_faults(session, state)
    for name, host in state.hosts.items():
        if serves_alone(host):
            faults[name] = Coded("serves-alone", f"{host.endpoint_error}: see `status`")
    return HealthFaults(answers, str(describe_split(state) or ""), faults)


def _with_former_addresses(
    session: Session, former: Iterable[AddressFault], answers: Mapping[str, HealthAnswer]
) -> dict[str, HealthAnswer]:
    """Correct the answers of an attached cluster whose clients use a host's former address.

    We ask a member on its loopback address, and do not check its certificate's names. So we succeed where clients fail.
    """
    corrected = dict(answers)
    for fault in former:
        read, status = corrected[fault.finding.node]
        if fault.failing_url:
            read = replace(read, endpoint=fault.failing_url, healthy=False, error=fault.finding.sentence)
        else:
            read = replace(read, endpoint=fault.present_url or read.endpoint)
            session.ui.warn(fault.finding.sentence)
        corrected[fault.finding.node] = read, status
    return corrected


def _with_client_faults(
    session: Session, state: ClusterState, answers: Mapping[str, HealthAnswer], explained: Collection[str]
) -> dict[str, HealthAnswer]:
    """Fail each member that listens at its advertised URL and lets no client in. Warn of other faults on the way there."""
    from ...engine.session.connectivity import follow_connections  # noqa: PLC0415 (needed only for a doubt)

    test = follow_connections(session, state, explained, [Port.CLIENT])
    corrected = dict(answers)
    blocking = (cause for cause in test.causes if cause.has(Trait.BLOCKS_CLIENTS) and cause.node in answers)
    for cause in blocking:
        read, status = corrected[cause.node]
        corrected[cause.node] = replace(read, healthy=False, error=test.findings([cause])[0].sentence), status
    for warning in test.findings(cause for cause in test.causes if not cause.has(Trait.BLOCKS_CLIENTS)):
        session.ui.warn(warning.sentence)
    return corrected
