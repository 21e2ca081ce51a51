"""Examine a host whose member is unhealthy: read its journal and, without a quorum, its own member list."""

from collections.abc import Iterable
from contextlib import suppress
from dataclasses import replace

from ... import scripts
from ...desired.inventory.model import ClusterSpec
from ...errors import Problem
from ...pki.generation import Generation
from ...pki.profiles import Kind
from ...remote.host import Command, Host
from ...remote.runners import Container, ContainerUnit
from ...values.fix import NO_FIX
from ..connectivity import wire
from ..connectivity.setup import Url
from ..host.unit_state import YOUNG
from ..member.member_state import Member
from ..member.own_list import ask_own_list
from ..state import ClusterState, HostState
from .journal_lines import last_starts
from .log_reader import Failure, find_failure
from .remedies import (
    OURS,
    command_for_lost_data,
    is_started_by_hand,
    kubelet_retries,
    runner_on,
    wording_on,
)
from .split import describe_split

LINES = 400
"""How far back the journal is read: etcd logs about 60 lines until it is ready, and a panic adds 60."""


def examine(
    cluster: ClusterSpec, generation: Generation | None, state: ClusterState, host: Host
) -> HostState:
    """Return the host's state, with the failure in its journal and its own member list. Never raises."""
    observed = state.hosts[host.name]
    needs_own_list = (
        generation  # the certificate store: the peer port demands a certificate from it
        and observed.unit.running
        and not (state.has_quorum or observed.unit.frozen or describe_split(state))
    )
    members = _own_members(cluster, generation, host) if needs_own_list else ()
    return replace(observed, failure=read_failure(observed, host), own_members=members)


def read_failure(observed: HostState, host: Host) -> Failure | None:
    """Read the journal, with a short timeout in case the disk hangs."""
    read = Command(
        scripts.load("observe/complaints"), (str(LINES),), about="read the journal", writes=False, timeout=20
    )
    with suppress(Problem):
        return failure_in(observed, host.run(read, check=False).text.splitlines())
    return None


def failure_in(observed: HostState, journal: Iterable[str]) -> Failure | None:
    """Find why a member fails, in the end of its journal."""
    journal = list(journal)
    if _ran_with_former_wal_dir(observed, journal):
        return None
    unit = observed.unit
    past_startup = unit.running and (unit.active == "active" or (unit.age or 0) >= YOUNG)
    running_at = observed.clock if past_startup else 0.0  # 0: earlier starts count too
    wording = wording_on(observed)
    start = NO_FIX if wording is OURS else wording.start(observed.node)
    failure = find_failure(
        observed.node, journal, running_at, new_data=command_for_lost_data(observed), attached_start=start
    )
    if failure is None:
        return None
    # Only systemd logs the exit of a process. For any other runner, a missing process shows that etcd has exited.
    in_container = isinstance(runner_on(observed), Container | ContainerUnit) or kubelet_retries(observed)
    exited = not unit.running and (in_container or is_started_by_hand(observed))
    return replace(failure, ended=failure.ended or exited)


def _ran_with_former_wal_dir(observed: HostState, journal: Iterable[str]) -> bool:
    """Whether the last start had a `wal-dir` that was taken back since. Its errors are not about the member's own log."""
    has_wal_dir = observed.wrong_dir or not observed.installed or observed.installed.wal
    return not has_wal_dir and any(line.fields.get("wal-dir") for line in last_starts(journal)[0])


def _own_members(cluster: ClusterSpec, generation: Generation | None, host: Host) -> tuple[Member, ...]:
    address = cluster.node(host.name).bind_address
    url = Url("http" if cluster.tls.plain_peers else "https", address, cluster.ports.peer)
    return ask_own_list(host, url, address, wire.credential_to_present(generation, (host.name, Kind.PEER)))
