"""Checks across the keys under `pki`. A fault with `key=True` points at the YAML key, and not at its value."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from .yamltree import InventoryFault


def errors(pki: Mapping[str, object]) -> Iterator[InventoryFault]:
    """List contradictions under `pki`. Values of the wrong type are left to the schema."""
    ca_key = pki.get("ca_key")
    external = pki.get("external")
    if isinstance(ca_key, Mapping):
        yield from _ca_key(ca_key)
    if not isinstance(external, Mapping):
        return
    yield from _external(external, separate_peer_ca=pki.get("peer_ca", "separate") == "separate")
    if isinstance(ca_key, Mapping) and ca_key.get("protect", "none") != "none":
        text = "with `external` there is no CA key on this computer to protect; remove one of the two"
        yield InventoryFault(("pki", "ca_key", "protect"), text, key=True)


def _ca_key(ca_key: Mapping[str, object]) -> Iterator[InventoryFault]:
    """Check `ca_key`. `passphrase` and `identity` are always allowed: they decrypt keys that were encrypted earlier."""
    protect = ca_key.get("protect", "none")
    place = ("pki", "ca_key")
    if "recipients" in ca_key and protect != "age":
        text = f"`recipients` has no effect with `protect: {protect}`; expected `protect: age`"
        yield InventoryFault((*place, "recipients"), text, key=True)
    if protect == "age":
        if not ca_key.get("recipients"):
            text = "`protect: age` needs keys to encrypt for; add `recipients`: age1… or SSH public keys"
            yield InventoryFault((*place, "protect"), text)
        if not ca_key.get("identity"):
            text = "`protect: age` needs a key to decrypt with; add `identity`: a file with an age identity or SSH key"
            yield InventoryFault((*place, "protect"), text)


def _external(external: Mapping[str, object], *, separate_peer_ca: bool) -> Iterator[InventoryFault]:
    place = ("pki", "external")
    if separate_peer_ca and not external.get("peer_trust"):
        text = "peers use a separate CA; add `peer_trust`, or set `peer_ca: same`"
        yield InventoryFault(place, text, key=True)
    for name in ("peer_trust", "peer_command"):
        if not separate_peer_ca and external.get(name):
            yield InventoryFault(
                (*place, name),
                f"`{name}` needs a separate CA for peers; expected `peer_ca: separate`",
                key=True,
            )
    if external.get("folder") and external.get("command"):
        yield InventoryFault(
            (*place, "folder"), "both `folder` and `command` are set; keep only one", key=True
        )
    if external.get("peer_command") and not external.get("command"):
        yield InventoryFault(
            (*place, "peer_command"),
            "`peer_command` signs only peer certificates; add `command` for the others",
            key=True,
        )
