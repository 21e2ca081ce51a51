"""What `health` learns by observing the hosts, where the answers of etcdctl do not prove that all is well."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace

from ...desired.inventory.abilities import has_programs
from ...engine.session.session import Session
from ...observed.diagnosis.split import describe_split, serves_alone
from ...observed.health import HealthAnswer
from ...observed.state import ClusterState
from ...values.codes import Coded
from .former_addresses import address_faults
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
    state = session.observe()
    split = ""
    if not has_programs(session.cluster):
        split = describe_split(state)
        answers = _with_former_addresses(session, state, answers)
    faults = {fault.node: fault.advice for fault in write_faults(session, state)}
    for name, host in state.hosts.items():
        if serves_alone(host):
            faults[name] = Coded("serves-alone", f"{host.endpoint_error}: see `status`")
    return HealthFaults(answers, split, faults)


def _with_former_addresses(
    session: Session, state: ClusterState, answers: Mapping[str, HealthAnswer]
) -> dict[str, HealthAnswer]:
    """Correct the answers of an attached cluster whose clients use a host's former address.

    We ask a member on its loopback and check no name, so we succeed where clients fail.
    """
    corrected = dict(answers)
    for fault in address_faults(session, state, session.observer.certificates()):
        read, status = corrected[fault.node]
        if fault.failing_url:
            read = replace(read, endpoint=fault.failing_url, healthy=False, error=fault.advice)
        else:
            read = replace(read, endpoint=fault.present_url or read.endpoint)
            session.ui.warn(fault.advice)
        corrected[fault.node] = read, status
    return corrected
