"""Replace the CAs of a running cluster: trust both, sign with the new CA, trust only the new CA.

Each state is saved as a `Generation`. A member reads its trusted CAs only when it starts, so the first and the last
state need a rolling restart; the new leaves in between need none. This module works in memory only. The next
state is saved once the previous one is complete.
"""

from collections.abc import Collection
from dataclasses import replace
from datetime import datetime
from typing import Literal

from ..desired.inventory.model import ClusterSpec
from ..errors import Refused, UsageError
from ..values.finding import Finding
from ..values.fix import run
from . import shared_secrets
from .authority import Authority
from .generation import Authorities, Generation, Rotation, State
from .renewal import new_authorities

Which = Literal["client", "peer"]  # a port of etcd; each may have its own CA
BOTH: frozenset[Which] = frozenset(("client", "peer"))
TITLES = {
    State.TRUST_BOTH: "trust both CAs",
    State.NEW_LEAVES: "use new certificates",
    State.TRUST_NEW: "trust only the new CA",
}
"""The states in their order."""


def title(state: State) -> str:
    """Return the name of a state as all messages show it."""
    return f"state {list(TITLES).index(state) + 1} of {len(TITLES)}, {TITLES[state]}"


def unfinished_ca_notes(generation: Generation | None) -> tuple[Finding, ...]:
    """Report an unfinished replacement, if there is one."""
    if generation is None or generation.rotation is None:
        return ()
    problem = f"a CA is being replaced ({title(generation.rotation.state)})"
    return (
        Finding("ca-replacement-unfinished", problem, run("rotate-certs", ca=True).remark("to continue")),
    )


def require_rotation(generation: Generation) -> Rotation:
    """Return the replacement in progress; ValueError if there is none."""
    if generation.rotation is None:
        raise ValueError("no CA is being replaced")
    return generation.rotation


def ca_state_title(generation: Generation) -> str:
    return title(require_rotation(generation).state)


def trust_both(
    generation: Generation, cluster: ClusterSpec, now: datetime, which: Collection[Which] = BOTH
) -> Generation:
    """Create new CAs and trust them in addition to the old ones, which keep signing."""
    successors = _create_successors(generation.authorities, cluster, now, which)
    lines = [
        f"{_describe(ca)} (new, trusted in addition to the old one)"
        for ca in _added_cas(generation.authorities, successors)
    ]
    if "client" in which:
        generation = _with_new_secrets(generation)
    return replace(
        _with_trust(generation, generation.authorities, successors),
        rotation=Rotation(State.TRUST_BOTH, successors),
        unsaved_changes=(*generation.unsaved_changes, *lines),
    )


def _with_new_secrets(generation: Generation) -> Generation:
    """Replace the secrets for etcd's auth too: whoever has copied them from a host could otherwise still act as root.

    This costs no extra restart: every member restarts in the first state anyway.
    """
    lines = [f"{shared_secrets.TITLES[name]} (replaced)" for name in generation.auth_secrets]
    return replace(
        generation,
        auth_secrets={name: shared_secrets.new(name, generation.login) for name in generation.auth_secrets},
        former_auth_secrets=(*generation.former_auth_secrets, *generation.auth_secrets.items()),
        unsaved_changes=(*generation.unsaved_changes, *lines),
    )


def next_ca_state(generation: Generation) -> Generation:
    """Move on to the next state, or end the replacement after the last one; ValueError if no CA is being replaced.

    This issues no leaves. `renewal.renew_leaves` does, when it finds that their issuer has changed.
    """
    state = require_rotation(generation).state
    old, new = old_and_new(generation)
    if state is State.TRUST_BOTH:
        lines = [f"{_describe(ca)} (signs from now on)" for ca in _added_cas(old, new)]
        later = replace(generation, authorities=new, rotation=Rotation(State.NEW_LEAVES, old))
    elif state is State.NEW_LEAVES:
        dropped = _added_cas(before=new, after=old)  # reversed: those that only `old` has
        lines = [f"{_describe(ca)} (no longer trusted)" for ca in dropped]
        later = replace(_with_trust(generation, new), rotation=Rotation(State.TRUST_NEW, old))
    else:
        lines = ["the replacement of the CA is done"]
        later = replace(generation, rotation=None)
    return replace(later, unsaved_changes=(*generation.unsaved_changes, *lines))


def replace_at_once(
    generation: Generation, cluster: ClusterSpec, now: datetime, stranded: Collection[Which] = ()
) -> Generation:
    """Replace expired CAs, and those of the `stranded` ports, in one step: a transition needs valid old certificates.

    CAs that an unfinished replacement has already created are reused.
    """
    successors = generation.authorities
    if generation.rotation and generation.rotation.state is State.TRUST_BOTH:
        successors = generation.rotation.other
    without_key = {which for which in stranded if successors.by_port[which].key_lost}
    if ports := expired_ports(successors, now) | without_key:
        successors = _create_successors(successors, cluster, now, ports)
    reason = "the old CA's key is lost" if stranded else "the old CA has expired"
    lines = [
        f"{_describe(ca)} (new, used immediately because {reason})"
        for ca in _added_cas(generation.authorities, successors)
    ]
    return replace(
        _with_trust(generation, successors),
        authorities=successors,
        rotation=Rotation(State.TRUST_NEW, generation.authorities),
        unsaved_changes=(*generation.unsaved_changes, *lines),
    )


def expired_ports(authorities: Authorities, now: datetime) -> frozenset[Which]:
    return frozenset(which for which, ca in authorities.by_port.items() if ca.not_after <= now)


def stranded_ports(generation: Generation, cluster: ClusterSpec, now: datetime) -> frozenset[Which]:
    """Return the ports with an expired leaf that cannot be renewed, because the key of their CA is lost."""
    authorities = generation.authorities
    nodes = {node.name for node in cluster.nodes}
    leaves = generation.leaves.items()
    expired = {kind for (node, kind), leaf in leaves if node in nodes and leaf.not_after <= now}
    needed_cas = [authorities.signer(kind) for kind in expired]
    return frozenset(which for which, ca in authorities.by_port.items() if ca.key_lost and ca in needed_cas)


def ports_being_replaced(generation: Generation) -> frozenset[Which]:
    if generation.rotation is None:
        return frozenset()
    signing = generation.authorities.by_port
    other = generation.rotation.other.by_port
    return frozenset(which for which in BOTH if signing[which].certificate != other[which].certificate)


def old_and_new(generation: Generation) -> tuple[Authorities, Authorities]:
    """Return the CAs before and after the replacement; ValueError where there is none."""
    rotation = require_rotation(generation)
    if rotation.state is State.TRUST_BOTH:
        return generation.authorities, rotation.other
    return rotation.other, generation.authorities


def _create_successors(
    present: Authorities, cluster: ClusterSpec, now: datetime, which: Collection[Which]
) -> Authorities:
    """Create the new CAs. For an external CA, the inventory must name a new root by now."""
    successors = new_authorities(cluster, now)
    if present.own_peer is not None:  # with two CAs, one that is not in `which` stays
        client = successors.client if "client" in which else present.client
        peer = successors.peer if "peer" in which else present.own_peer
        successors = Authorities(client, peer)
    if not _added_cas(present, successors):
        raise Refused.unchanged(
            f"the files in `pki.external` contain only the CAs that {cluster.name} already trusts",
            "put the root of the new CA into `trust` or `peer_trust`, and have the new CA sign the requests",
        )
    return successors


def _added_cas(before: Authorities, after: Authorities) -> tuple[Authority, ...]:
    old_certificates = {ca.certificate for ca in before.distinct.values()}
    return tuple(ca for ca in after.distinct.values() if ca.certificate not in old_certificates)


def _with_trust(generation: Generation, *trusted: Authorities) -> Generation:
    client = dict.fromkeys(ca_set.client.root_pem for ca_set in trusted)
    peer = dict.fromkeys(ca_set.peer.root_pem for ca_set in trusted)
    return replace(generation, ca_bundle=b"".join(client), peer_ca_bundle=b"".join(peer))


def _describe(ca: Authority) -> str:
    return f"CA {ca.common_name!r}, valid until {ca.not_after:%Y-%m-%d}"


def refuse_ca_only_if_shared(cluster: ClusterSpec, which: Collection[Which]) -> None:
    """Refuse `--ca-only` if clients and peers share one CA."""
    if cluster.pki.peer_ca == "same" and set(which) != BOTH:
        raise UsageError("--ca-only: clients and peers share one CA (`pki.peer_ca: same`)", "leave it out")
