"""Find the IP address of each node for which the inventory has only a network interface or a DNS name."""

from dataclasses import replace

from ...errors import Failed, UsageError, gather
from ..session.session import Session
from ..session.task_policy import TaskPolicy
from . import interface_addresses, name_addresses


def with_addresses(session: Session, policy: TaskPolicy) -> Session:
    """Fill in the addresses that only the hosts know. A host that reports none is left out if the task allows that."""
    cluster = session.cluster
    former = name_addresses.certified_addresses(session)  # from the certificates, if a host reports none
    reported, problems = interface_addresses.read(cluster, session.fleet)
    resolved, unresolved = name_addresses.read(session, former)
    reported |= resolved
    problems |= unresolved | interface_addresses.find_duplicates(cluster.with_addresses(reported), reported)
    if problems and policy.needs_all_hosts:
        raise gather(problems, "find the nodes' addresses")
    addresses = former | {name: address for name, address in reported.items() if name not in problems}
    # Turn a UsageError into Failed: an interface that is down is the host's fault, and no mistake in the arguments.
    left_out = {
        name: Failed(problem.message, problem.hint) if isinstance(problem, UsageError) else problem
        for name, problem in problems.items()
    }
    return replace(session.without(left_out), cluster=cluster.with_addresses(addresses))
