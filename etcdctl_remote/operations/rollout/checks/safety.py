"""Which checks each kind of change has to pass. One refusal names every host that fails any of them. Pure."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import replace
from functools import partial

from ....errors import Refused, Unreachable, unchanged
from ....observed.diagnosis.data_loss import HOLDS, data_paths
from ....observed.diagnosis.other_clusters import describe_clone
from ....observed.state import ClusterState
from ....values.codes import Coded, quoting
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
    undeployed,
    wiped,
)
from .member_list import differences, interrupted, unexplained
from .misplaced_data import misplaced
from .quota import quota_too_small
from .release import during_downgrade, other_minor, other_release, unknown_release, unreleased
from .tls import loses_tls, new_without_tls, tls_differs, tls_differs_everywhere, two_schemes

Check = Callable[[DesiredState, ClusterState], Mapping[str, str]]
"""Returns a sentence for every host that fails it: what was seen, and what to do. An empty one passes."""


def refuse_unsafe(want: DesiredState, now: ClusterState, *, any_release: bool = False) -> None:
    """Refuse foreign data, another cluster, wiped members, version and membership differences.

    A task that changes versions passes `any_release`. It then cannot move a member to another port.
    """
    refuse_unreachable(now)
    refuse_adoption(now.hosts)
    lost_certificates.refuse_lost(want, now)
    refuse_vanished(want, now)
    refuse_unfinished(want.cluster, read_note(want.cluster, now))
    checks: tuple[Check, ...] = (
        interrupted,
        foreign_process,
        foreign_data,
        other_cluster,
        two_clusters,
        other_members_data,
        wiped,
        misplaced,
        *host_setup.SETUP,
        host_setup.first_start_cleared,
        host_setup.user_missing,
        quota_too_small,
        new_without_tls,
        tls_differs,
        two_schemes,
        unreleased,
        *(() if any_release else (unknown_release, other_release)),
        differences if any_release else unexplained,
    )
    _refuse(f"deploy to {want.cluster.name} would be unsafe", checks, want, now)


def refuse_non_members(want: DesiredState, now: ClusterState) -> None:
    """Refuse to give certificates to a host that is not, or not yet, a member of this cluster."""
    checks = (undeployed, foreign_process, other_cluster, two_clusters, other_members_data, misplaced)
    _refuse(f"not every host is a member of {want.cluster.name}", checks, want, now)


def refuse_unfit_hosts(want: DesiredState, now: ClusterState, names: Collection[str]) -> None:
    """Refuse to add hosts that have the data or process of another cluster, or of an earlier member."""
    if unseen := {name: now.why_unseen(name) for name in names if name not in now.hosts}:
        refuse_unreachable(replace(now, unreachable=unseen))
    lost_certificates.refuse_lost(want, now)
    title = f"cannot add {', '.join(names)} to {want.cluster.name}"
    own = (foreign_process, foreign_data, other_cluster, misplaced, *host_setup.SETUP)
    checks = [partial(_among, check, names) for check in own]
    known = partial(former_member, names), partial(other_minor, names), partial(during_downgrade, names)
    _refuse(title, (*checks, *known, two_clusters, unreleased, tls_differs_everywhere), want, now)


def refuse_wiped(want: DesiredState, now: ClusterState) -> None:
    """Refuse members without their data before checking addresses: a blank host has no address to compare."""
    _refuse(f"not every member of {want.cluster.name} has its data", (wiped,), want, now)


def refuse_unrestorable(want: DesiredState, now: ClusterState) -> None:
    """Refuse hosts where a restore would touch another cluster's files.

    Our own data may be lost or damaged. The hosts' versions may differ, because all get the inventory's.
    """
    refuse_unreachable(now)
    lost_certificates.refuse_lost(want, now)
    checks = (foreign_process, foreign_to_restore, misplaced, *host_setup.SETUP, unreleased, unknown_release)
    _refuse(f"{want.cluster.name} cannot be restored onto these hosts", (*checks, loses_tls), want, now)


def _among(check: Check, names: Collection[str], want: DesiredState, now: ClusterState) -> Mapping[str, str]:
    """Ask a check about these hosts only."""
    return check(want, replace(now, hosts={name: now.hosts[name] for name in names}))


def _refuse(message: str, checks: Iterable[Check], want: DesiredState, now: ClusterState) -> None:
    seen: dict[str, list[str]] = {}
    for check in checks:
        for host, what in check(want, now).items():
            if what:
                seen.setdefault(host, []).append(what)
    if seen:
        hosts = {
            host: Coded("cloned-host", describe_clone(now, host)) or quoting(what[0], "; ".join(what))
            for host, what in sorted(seen.items())
        }
        raise unchanged(Refused(message, "follow the advice for each host", hosts))


def refuse_unreachable(now: ClusterState) -> None:
    """Stop if a host has become unreachable since we connected: its state is unknown."""
    if now.unreachable:
        lost = dict(sorted(now.unreachable.items()))
        fixes = "; ".join(dict.fromkeys(now.hints.values())) or "run the task again"
        raise unchanged(Unreachable("not every host could be checked", fixes, lost))


def refuse_vanished(want: DesiredState, now: ClusterState) -> None:
    """If a cluster once ran and no host remembers it, its data is lost or not mounted. It is never new."""
    ran = want.generation.formed
    if ran is None or now.formed:
        return
    marker = want.cluster.paths.marker
    raise Refused(
        f"no host shows that it was ever a member ({marker}), but certs/{want.cluster.name} records "
        f"{want.cluster.name} as {ran}. A deploy would start an empty cluster; nothing was changed",
        "if the disks are not mounted, mount them. If the data is lost, run `restore --from latest`. For a new, empty "
        f"cluster, first run `destroy --confirm {want.cluster.name}` or move certs/{want.cluster.name} aside",
        {
            name: "; ".join(
                f"{path} {HOLDS.get(data, 'holds the data of an unknown cluster')}"
                for path, data in data_paths(want.cluster, host)
            )
            for name, host in sorted(now.hosts.items())
        },
    )
