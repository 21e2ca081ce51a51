"""What the operator should know of a deploy before saying yes, besides its steps."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from urllib.parse import urlsplit

from ...desired.host.listeners import metrics_urls
from ...desired.host.spec import HostSpec
from ...desired.inventory.value_checks import is_local
from ...observed.diagnosis.member_cause import describe_cause, find_cause, unhealthy_notes
from ...observed.state import ClusterState
from ...pki import rotation
from ...pki.generation import Generation
from ...pki.resealing import protection_warnings
from ...pki.store import Store
from ...plan.quorum_gate import Risk
from ...plan.step import Note, Plan
from ...values.finding import Trait
from .desired_state import DesiredState
from .switch_certificates import has_other_bundle

ENCRYPTED_KEY_NOTE = "the CA key is encrypted: it will be decrypted for signing when the plan runs"


def notes(desired: DesiredState, restart: Sequence[HostSpec], state: ClusterState) -> tuple[str | Note, ...]:
    """Return the inventory's warnings, and the cost and causes of the restarts in a rolling plan."""
    lines: list[str | Note] = list(desired.cluster.warnings)
    if restart and len(desired.cluster.nodes) <= 2:
        lines.append(
            Note.loss(
                "the cluster is unavailable while a member restarts, because it has no spare member",
                restates=Risk.OUTAGE.value,
            )
        )
    if desired.generation.rotation:
        phase = rotation.title(desired.generation.rotation.state)
        lines.append(f"a CA replacement is in progress ({phase}): run `rotate-certs --ca` to continue it")
    elif differing := [name for name, host in state.hosts.items() if has_other_bundle(desired, name, host)]:
        lines.append(
            f"the CAs on {', '.join(differing)} differ from those in certs/{desired.cluster.name}. If that folder is an old "
            "copy, replace it with the newer one. If `rotate-certs --back` was interrupted, this plan finishes it"
        )
    for spec in restart:
        if dropins := ", ".join(state.hosts[spec.node].dropins):
            lines.append(f"{spec.node} has drop-ins, and restarts whenever they change: {dropins}")
    return tuple(lines)


def open_metrics(desired: DesiredState, state: ClusterState) -> Iterator[str]:
    """Warn of what a metrics port exposes, if the plan opens one without TLS."""
    opened = []
    for node in desired.cluster.nodes:
        if node.name not in state.hosts:
            continue
        running_flags = state.hosts[node.name].unit.flags or ()
        for url in metrics_urls(desired.cluster, node):
            exposed = url.startswith("http:") and not is_local(urlsplit(url).hostname or "")
            if exposed and not any(url in flag for flag in running_flags):
                opened.append(url)
    if opened:
        yield (
            f"all that reach {', '.join(opened)} can then read /metrics and /health without a certificate: version, "
            "sizes, request counts and peers' addresses, but no keys or values"
        )


def with_stalled(desired: DesiredState, plan: Plan, state: ClusterState) -> Plan:
    """Add a note for each unhealthy member that the plan does not restart, because it needs other help.

    A member that only lacks files gets no note, because the plan puts them back. Any member, even a healthy or restarted
    one, gets a note if it has a problem that a deploy cannot fix.
    """
    repaired = {
        step.host
        for stage in plan.stages
        for step in stage.steps
        if stage.until or state.hosts[step.host].missing_files  # a stage with `until` waits for its members
    }
    reasons = unhealthy_notes(desired.cluster, state)
    unhealthy = {name: why for name, why in reasons.items() if name not in repaired}
    blocked = []
    for name in state.hosts:
        if name in unhealthy:
            continue
        cause = find_cause(desired.cluster, state, name)
        if cause and not cause.has(Trait.MENDED_BY_DEPLOY):
            blocked.append(f"{name} {describe_cause(desired.cluster, state, name)}")
    all_notes = (*plan.notes, *unhealthy.values(), *blocked)
    return replace(plan, notes=all_notes, incomplete=bool(unhealthy) and not plan.steps)


def with_signing_notes(plan: Plan, desired: DesiredState, *later: Generation) -> Plan:
    """Add notes on how the placeholder certificates in `desired` and in the `later` generations will be signed.

    Also warn of CA keys that are not protected as they should be.
    """
    external_ca = desired.cluster.pki.external
    pending = {
        slot: request
        for generation in (desired.generation, *later)
        for slot, request in generation.pending_requests.items()
    }
    signed_externally = [str(request.label) for request in pending.values() if request.authority.is_external]
    lines = [*protection_warnings(Store.beside(desired.cluster))]
    if signed_externally and external_ca:
        command = external_ca.command
        how = f"by {command[0]}" if command else f"from requests in {external_ca.folder}"
        lines.append(f"to be signed externally, {how}: {', '.join(signed_externally)}")
        if external_ca.folder and later:
            lines.append("the task then stops with exit code 4; when they are signed, run the task again")
    if len(signed_externally) < len(pending):  # the others wait for our own CA's encrypted key
        lines.append(ENCRYPTED_KEY_NOTE)
    return plan.with_notes(lines)
