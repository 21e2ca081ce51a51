"""Which checks each kind of change has to pass. One refusal names every host that fails any of them. Pure."""

from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import replace
from functools import partial

from ....errors import Refused, Unreachable
from ....observed.data.directory import describe_contents
from ....observed.diagnosis.data_loss import data_paths
from ....observed.diagnosis.other_clusters import describe_cloned_host
from ....observed.state import ClusterState, Data
from ....values.codes import with_code_of
from ....values.groups import grouped
from .. import lost_certificates
from ..desired_state import DesiredState
from ..restore_state import read_note, refuse_unfinished
from . import host_setup
from .identity import (
    foreign_data,
    foreign_process,
    foreign_to_restore,
    former_member,
    other_cluster,
    other_members_data,
    refuse_adoption,
    two_clusters,
    undeployed_hosts,
    wiped_members,
)
from .member_list import differences, interrupted_changes, unexplained_differences
from .misplaced_data import misplaced_data
from .quota import quota_too_small
from .release import during_downgrade, other_minor, other_release, unknown_release, unreleased_versions
from .tls import loses_tls, new_without_tls, tls_differs, tls_differs_everywhere, two_schemes

Check = Callable[[DesiredState, ClusterState], Mapping[str, str]]
"""Returns a sentence for every host that fails it: what was seen, and what to do. An empty sentence means that it passes."""


def refuse_unsafe(desired: DesiredState, state: ClusterState, *, any_release: bool = False) -> None:
    """Refuse foreign data, another cluster, wiped members, version and membership differences.

    A task that changes versions passes `any_release`. Unlike a deploy, it then also refuses a member with a new port.
    """
    refuse_unreachable(state)
    refuse_adoption(state.hosts)
    lost_certificates.refuse_lost(desired, state)
    refuse_vanished(desired, state)
    refuse_unfinished(desired.cluster, read_note(desired.cluster, state))
    last_checks = (differences,) if any_release else (unknown_release, other_release, unexplained_differences)
    checks: tuple[Check, ...] = (
        interrupted_changes,
        foreign_process,
        foreign_data,
        other_cluster,
        two_clusters,
        other_members_data,
        wiped_members,
        misplaced_data,
        *host_setup.SETUP,
        host_setup.first_start_cleared,
        host_setup.user_missing,
        quota_too_small,
        new_without_tls,
        tls_differs,
        two_schemes,
        unreleased_versions,
        *last_checks,
    )
    _refuse_failing(f"deploy to {desired.cluster.name} would be unsafe", checks, desired, state)


def refuse_non_members(desired: DesiredState, state: ClusterState) -> None:
    """Refuse to give certificates to a host that is not, or not yet, a member of this cluster."""
    checks = (
        undeployed_hosts,
        foreign_process,
        other_cluster,
        two_clusters,
        other_members_data,
        misplaced_data,
    )
    _refuse_failing(f"not every host is a member of {desired.cluster.name}", checks, desired, state)


def refuse_unfit_hosts(desired: DesiredState, state: ClusterState, names: Collection[str]) -> None:
    """Refuse to add hosts that have the data or process of another cluster, or of an earlier member."""
    if unseen := {name: state.why_unseen(name) for name in names if name not in state.hosts}:
        refuse_unreachable(replace(state, unreachable=unseen))
    lost_certificates.refuse_lost(desired, state)
    title = f"cannot add {', '.join(names)} to {desired.cluster.name}"
    host_checks = (foreign_process, foreign_data, other_cluster, misplaced_data, *host_setup.SETUP)
    checks = [partial(_check_only, check, names) for check in host_checks]
    join_checks = partial(former_member, names), partial(other_minor, names), partial(during_downgrade, names)
    cluster_checks = (two_clusters, unreleased_versions, tls_differs_everywhere)
    _refuse_failing(title, (*checks, *join_checks, *cluster_checks), desired, state)


def refuse_wiped(desired: DesiredState, state: ClusterState) -> None:
    """Refuse members without their data before checking addresses: a blank host has no address to compare."""
    _refuse_failing(
        f"not every member of {desired.cluster.name} has its data", (wiped_members,), desired, state
    )


def refuse_unrestorable(desired: DesiredState, state: ClusterState) -> None:
    """Refuse hosts where a restore would touch another cluster's files.

    Our own data may be lost or damaged. The hosts' versions may differ, because all get the inventory's.
    """
    refuse_unreachable(state)
    lost_certificates.refuse_lost(desired, state)
    host_checks = (foreign_process, foreign_to_restore, misplaced_data, *host_setup.SETUP)
    version_checks = (unreleased_versions, unknown_release)
    title = f"{desired.cluster.name} cannot be restored onto these hosts"
    _refuse_failing(title, (*host_checks, *version_checks, loses_tls), desired, state)


def _check_only(
    check: Check, names: Collection[str], desired: DesiredState, state: ClusterState
) -> Mapping[str, str]:
    """Run a check on these hosts only."""
    return check(desired, state.among(names))


def _refuse_failing(
    message: str, checks: Iterable[Check], desired: DesiredState, state: ClusterState
) -> None:
    """Run all checks, and refuse with each host's reasons. For a cloned host, say only that it is a clone."""
    answers = (answer for check in checks for answer in check(desired, state).items())
    if reasons := grouped((host, reason) for host, reason in answers if reason):
        hosts: dict[str, str] = {}
        for host, lines in sorted(reasons.items()):
            clone = describe_cloned_host(state, host)
            joined = with_code_of(lines[0], "; ".join(lines))
            hosts[host] = clone.sentence if clone else joined
        raise Refused.unchanged(message, "follow the advice for each host", hosts)


def refuse_unreachable(state: ClusterState) -> None:
    """Stop if a host has become unreachable since we connected: its state is unknown."""
    if state.unreachable:
        lost = dict(sorted(state.unreachable.items()))
        fixes = "; ".join(dict.fromkeys(hint.advice for hint in state.hints.values())) or "run the task again"
        raise Unreachable.unchanged("not every host could be checked", fixes, lost)


def refuse_vanished(desired: DesiredState, state: ClusterState) -> None:
    """Refuse if the cluster once ran, but no host has a trace of it. Its data is lost or not mounted."""
    formed = desired.generation.formed  # the certificate store's record that the cluster has run
    if formed is None or state.formed:  # or a host shows that it has
        return
    marker = desired.cluster.paths.marker
    raise Refused.unchanged(
        f"no host shows that it was ever a member ({marker}), but certs/{desired.cluster.name} records "
        f"{desired.cluster.name} as {formed}. A deploy would start an empty cluster",
        "if the disks are not mounted, mount them. If the data is lost, run `restore --from latest`. For a new, empty "
        f"cluster, first run `destroy` or move certs/{desired.cluster.name} aside",
        {
            name: "; ".join(
                f"{path} holds the data of an unknown cluster"
                if data is Data.MEMBER
                else describe_contents(path, data, host.moved_aside)
                for path, data in data_paths(desired.cluster, host)
            )
            for name, host in sorted(state.hosts.items())
        },
    )
