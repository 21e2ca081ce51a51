"""What the operator should know of a deploy before saying yes, besides its steps."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from ...desired.host.spec import HostSpec
from ...observed.data_loss import silence, silent
from ...observed.disk import failing_on_full_disk
from ...observed.state import ClusterState
from ...pki import rotation
from ...pki.generation import Generation
from ...pki.resealing import protection_warnings
from ...pki.store import Store
from ...plan.step import Plan
from . import switch_certificates
from .desired_state import DesiredState

SEALED = "the key of the CA is sealed: it is opened to sign when this is carried out"


def notes(want: DesiredState, restart: Sequence[HostSpec], now: ClusterState) -> tuple[str, ...]:
    """Return the inventory's warnings, and what the restarts of a rolling plan cost and come from."""
    lines = list(want.cluster.warnings)
    if restart and len(want.cluster.nodes) <= 2:
        lines.append("the cluster stops answering while a member restarts: it has none to spare")
    if want.generation.rotation:
        state = rotation.title(want.generation.rotation.state)
        lines.append(f"a CA is being replaced ({state}): `rotate-certs --ca` goes on with that")
    elif others := [
        name for name, host in now.hosts.items() if switch_certificates.other_bundle(want, name, host)
    ]:
        lines.append(
            f"{', '.join(others)}: other CAs are in use there than those of certs/{want.cluster.name}. Is it an older copy? "
            "Then put the newer one here. If a run of `rotate-certs --back` was cut off, this finishes it"
        )
    for spec in restart:
        if dropins := ", ".join(now.hosts[spec.node].dropins):
            lines.append(f"{spec.node} has drop-ins, and restarts whenever they change: {dropins}")
    return tuple(lines)


def with_silent(todo: Plan, now: ClusterState) -> Plan:
    """Name the members that run as wanted, do not serve, and are not restarted: the way out is another.

    Who cannot be asked because of what is missing there is given that back by the plan itself.
    """
    touched = {
        step.host
        for stage in todo.stages
        for step in stage.steps
        if stage.until or now.hosts[step.host].missing
    }
    left = [name for name in silent(now) if name not in touched]
    full = failing_on_full_disk(now).values()
    found = (*todo.notes, *(f"{name} {silence(now, name)}" for name in left), *full)
    return replace(todo, notes=found, incomplete=bool(left or full) and not todo)


def with_unsigned(todo: Plan, want: DesiredState, *later: Generation) -> Plan:
    """Say which certificates are stand-ins in a plan (in states to come, too), and who will sign in the end.

    And which keys of CAs lie otherwise than they should.
    """
    spec = want.cluster.pki.external
    pending = {slot: request for each in (want.generation, *later) for slot, request in each.pending.items()}
    outside = [str(request.label) for request in pending.values() if request.authority.outside]
    lines = [*protection_warnings(Store.beside(want.cluster))]
    if outside and spec:
        how = f"by {spec.command[0]}" if spec.command else f"their requests would lie in {spec.folder}"
        lines.append(f"to be signed elsewhere, {how}: {', '.join(outside)}")
        if spec.folder and later:
            lines.append("it stops there with exit 4 until they are signed; then run it again")
    if len(outside) < len(pending):
        lines.append(SEALED)
    return replace(todo, notes=(*todo.notes, *lines))
