"""Replace the CAs of a running cluster: trust both, sign with the new CA, trust only the new CA.

Each state is an ordinary generation. A member reads its bundle only when it starts, so the first and the last
state need a rolling restart; the new leaves in between need none. This module works in memory only. The next
state is saved once the previous one is complete.
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace
from datetime import datetime
from typing import Literal

from ..desired.inventory.model import ClusterSpec
from ..errors import Refused, UsageError
from . import shared_secrets
from .authority import Authority
from .generation import Authorities, Generation, Rotation, State
from .renewal import new_authorities

Which = Literal["client", "peer"]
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


def waits(held: Generation | None) -> tuple[str, ...]:
    """Return a note about an unfinished replacement, if there is one."""
    if held is None or held.rotation is None:
        return ()
    return (f"a CA is being replaced ({title(held.rotation.state)}): run `rotate-certs --ca` to continue",)


def of(held: Generation) -> Rotation:
    """Return the replacement in progress; ValueError if there is none."""
    if held.rotation is None:
        raise ValueError("no CA is being replaced")
    return held.rotation


def reached(held: Generation) -> str:
    """Name the state that a replacement is in."""
    return title(of(held).state)


def trust_both(
    held: Generation, cluster: ClusterSpec, now: datetime, which: Collection[Which] = BOTH
) -> Generation:
    """Create new CAs and trust them in addition to the old ones, which keep signing."""
    coming = _successors(held.authorities, cluster, now, which)
    lines = [
        f"{_named(ca)} (new, trusted in addition to the old one)" for ca in _new(held.authorities, coming)
    ]
    held = _with_new_secrets(held) if "client" in which else held
    return replace(
        _trusting(held, held.authorities, coming),
        rotation=Rotation(State.TRUST_BOTH, coming),
        issued=(*held.issued, *lines),
    )


def _with_new_secrets(held: Generation) -> Generation:
    """Replace what else gives root to whoever has read a host's files. Every member restarts in this state anyway."""
    return replace(
        held,
        shared={name: shared_secrets.new(name, held.login) for name in held.shared},
        former_shared=(*held.former_shared, *held.shared.items()),
        issued=(*held.issued, *(f"{shared_secrets.TITLES[name]} (replaced)" for name in held.shared)),
    )


def advanced(held: Generation) -> Generation:
    """Return the state after this one, none after the last; ValueError where no CA is being replaced.

    The leaves of the new CAs are issued by `renewal.renewed`, as those of any changed issuer.
    """
    state = of(held).state
    old, new = old_and_new(held)
    if state is State.TRUST_BOTH:
        lines = [f"{_named(ca)} (signs from now on)" for ca in _new(old, new)]
        later = replace(held, authorities=new, rotation=Rotation(State.NEW_LEAVES, old))
    elif state is State.NEW_LEAVES:
        lines = [f"{_named(ca)} (no longer trusted)" for ca in _new(new, old)]
        later = replace(_trusting(held, new), rotation=Rotation(State.TRUST_NEW, old))
    else:
        lines = ["the replacement of the CA is done"]
        later = replace(held, rotation=None)
    return replace(later, issued=(*held.issued, *lines))


def at_once(held: Generation, cluster: ClusterSpec, now: datetime) -> Generation:
    """Replace expired CAs in one step: an expired CA cannot be trusted during a transition.

    CAs that an unfinished replacement has already created are reused.
    """
    coming = held.authorities
    if held.rotation and held.rotation.state is State.TRUST_BOTH:
        coming = held.rotation.other
    if ended := expired(coming, now):
        coming = _successors(coming, cluster, now, ended)
    lines = [
        f"{_named(ca)} (new, used immediately because the old CA has expired)"
        for ca in _new(held.authorities, coming)
    ]
    return replace(
        _trusting(held, coming),
        authorities=coming,
        rotation=Rotation(State.TRUST_NEW, held.authorities),
        issued=(*held.issued, *lines),
    )


def expired(authorities: Authorities, now: datetime) -> frozenset[Which]:
    """Name the CAs that have expired."""
    return frozenset(which for which, ca in authorities.by_port.items() if ca.not_after <= now)


def under_way(held: Generation) -> frozenset[Which]:
    """Name the CAs that are being replaced; nothing outside of a rotation."""
    here = held.authorities.by_port
    other = (held.rotation.other if held.rotation else held.authorities).by_port
    return frozenset(which for which in BOTH if here[which].certificate != other[which].certificate)


def old_and_new(held: Generation) -> tuple[Authorities, Authorities]:
    """Return the CAs before and after the replacement; ValueError where there is none."""
    begun = of(held)
    if begun.state is State.TRUST_BOTH:
        return held.authorities, begun.other
    return begun.other, held.authorities


def _successors(
    held: Authorities, cluster: ClusterSpec, now: datetime, which: Collection[Which]
) -> Authorities:
    """Create the new CAs. For an external CA, the inventory must name a new root by now."""
    coming = made = new_authorities(cluster, now)
    if held.own_peer is not None:
        coming = Authorities(
            made.client if "client" in which else held.client, made.peer if "peer" in which else held.own_peer
        )
    if not _new(held, coming):
        raise Refused(
            f"the files in `pki.external` contain only the CAs that {cluster.name} already trusts; "
            "nothing was changed",
            "put the root of the new CA into `trust` or `peer_trust`, and have the new CA sign the requests",
        )
    return coming


def _new(before: Authorities, after: Authorities) -> tuple[Authority, ...]:
    """List the CAs that are in `after` but not in `before`."""
    known = {ca.certificate for ca in before.distinct.values()}
    return tuple(ca for ca in after.distinct.values() if ca.certificate not in known)


def _trusting(held: Generation, *trusted: Authorities) -> Generation:
    client = dict.fromkeys(each.client.trust for each in trusted)
    peer = dict.fromkeys(each.peer.trust for each in trusted)
    return replace(held, ca_bundle=b"".join(client), peer_ca_bundle=b"".join(peer))


def _named(ca: Authority) -> str:
    return f"CA {ca.common_name!r}, valid until {ca.not_after:%Y-%m-%d}"


def refuse_shared(cluster: ClusterSpec, which: Collection[Which]) -> None:
    """Refuse `--ca-only` if clients and peers share one CA."""
    if cluster.pki.peer_ca == "same" and set(which) != BOTH:
        raise UsageError("--ca-only: clients and peers share one CA (`pki.peer_ca: same`)", "leave it out")
