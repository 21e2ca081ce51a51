"""Describe what was found as an inventory, so that our unit runs each member exactly as it runs now. Pure.

Listeners that an inventory cannot express raise ValueError, with one sentence. `obstacles` finds what else it would lose.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Any, get_args
from urllib.parse import SplitResult, urlsplit

from ...desired.etcd import settings
from ...desired.etcd.owned import OWNED
from ...desired.host import service
from ...desired.inventory import words
from ...desired.inventory.model import KeyType, PkiSpec
from ...desired.inventory.relations import fitting_key
from ...desired.inventory.ssh_target import SshTarget
from ...desired.layout import Layout
from ...observed.member.member_state import Member
from ...pki.profiles import Kind
from ...values import untrusted
from .running_etcd import RunningEtcd

Data = dict[str, Any]
"""Plain data, as in an inventory."""

LOCAL = ("localhost", "127.0.0.1", "::1")
_EVERYWHERE = tuple(each.strip("[]") for each in words.EVERYWHERE)


def describe(found: RunningEtcd) -> Data:
    """Return the inventory of this member alone, without `cluster` and `ssh`."""
    flags = found.flags
    member = own_entry(found)
    peer = urlsplit(member.peer_urls[0])
    client = urlsplit(member.client_urls[0])
    address = _address(found, client.hostname or "")
    sections: Data = {
        "version": str(found.version),
        "nodes": {
            member.name: {"address": address}
            | ({} if address == client.hostname else {"advertise": client.hostname})
        },
        "user": found.user,
        "paths": {"config": Layout.ADOPTED_CONFIG, "data": flags["data-dir"]}
        | ({"wal": found.wal} if found.wal else {}),
        "ports": {
            kind: url.port
            for kind, url, usual in (("client", client, 2379), ("peer", peer, 2380))
            if url.port != usual
        },
        "listen": _listen(found, address, client, peer),
        "tls": {kind: "off" for kind, url in (("clients", client), ("peers", peer)) if url.scheme == "http"},
        "pki": _pki(found),
        "release": {"from": "distribution"} if found.build else {},
        "service": _service(found),
        "settings": _settings(found),
    }
    return {key: value for key, value in sections.items() if value}


def own_entry(found: RunningEtcd) -> Member:
    """Return the member's entry in the member list, which counts: its `initial-*` settings may be stale."""
    mine = [each for each in found.member.members or () if each.id == found.member.member_id]
    if not mine or mine[0].name != found.flags["name"]:
        raise ValueError("another member answers at its client URL, or its name was changed since it started")
    if not (mine[0].peer_urls and mine[0].client_urls):
        raise ValueError("it advertises no URL for clients or for peers")
    return mine[0]


def _urls(found: RunningEtcd, kind: str) -> list[SplitResult]:
    default = {"client": "http://localhost:2379", "peer": "http://localhost:2380"}.get(kind, "")
    texts = [
        text.strip().rstrip("/")
        for text in found.flags.get(f"listen-{kind}-urls", default).split(",")
        if text
    ]
    if odd := [
        text
        for text in texts
        if not (untrusted.url(text) and text.startswith("http") and urlsplit(text).port)
    ]:
        raise ValueError(f"it listens on {odd[0]}, which is not an http or https URL with a port")
    return list(map(urlsplit, texts))


def _address(found: RunningEtcd, advertised: str) -> str:
    """Return the address that it binds. If it listens everywhere, the advertised address or name will do."""
    bound = [url.hostname or "" for kind in ("peer", "client") for url in _urls(found, kind)]
    own = [host for host in bound if host not in (*LOCAL, *_EVERYWHERE)]
    if advertised == "localhost":
        return "127.0.0.1"
    return advertised if advertised in own or not own else own[0]


def _listen(found: RunningEtcd, address: str, client: SplitResult, peer: SplitResult) -> Data:
    """Write the listeners that differ from our defaults, the node's own first."""
    local = "[::1]" if ":" in address else "127.0.0.1"
    defaults = {"client": {words.OWN_ADDRESS} | ({local} - {address}), "peer": {words.OWN_ADDRESS}}
    first = (words.OWN_ADDRESS, *words.EVERYWHERE)
    section = {"metrics": [_entry(url, address, None) for url in _urls(found, "metrics")]}
    for kind, main in (("client", client), ("peer", peer)):
        entries = sorted(
            {_entry(url, address, main) for url in _urls(found, kind)},
            key=lambda each: (each not in first, each),
        )
        if entries[0] not in first or any(
            f"{scheme}://{entries[0]}" in entries for scheme in ("http", "https")
        ):
            raise ValueError(
                f"its {kind} port does not listen on {address} with just the scheme and port that it advertises: "
                f"correct `listen-{kind}-urls`, and restart the member"
            )
        if main.scheme == "http" and any(each.startswith("https://") for each in entries):
            raise ValueError(f"its {kind} port advertises http, but also listens on https")
        section[kind] = [] if set(entries) == defaults[kind] else entries
    return {kind: entries for kind, entries in section.items() if entries}


def _entry(url: SplitResult, address: str, main: SplitResult | None) -> str:
    """Leave out the scheme and the port where they are the advertised ones."""
    host = url.hostname or ""
    own = host == address or (host, address) == ("localhost", "127.0.0.1")
    scheme = "" if main and url.scheme == main.scheme else f"{url.scheme}://"
    port = "" if main and url.port == main.port else f":{url.port}"
    return scheme + (words.OWN_ADDRESS if own else f"[{host}]" if ":" in host else host) + port


def _pki(found: RunningEtcd) -> Data:
    """Later certificates get the key type of the present ones: clients, or `cipher-suites`, may allow no other."""
    trusted = found.certificates.trusted
    server = found.certificates.leaves.get(Kind.SERVER)
    shared = {"peer_ca": "same"} if trusted.get("client", b"") == trusted.get("peer") else {}
    fitting = fitting_key([found.flags])
    key = server.leaf.key_type if server and server.leaf.key_type in get_args(KeyType) else fitting
    return shared | ({} if key == fitting == PkiSpec().key else {"key": key})


def _service(found: RunningEtcd) -> Data:
    options: Data = {}
    if found.open_files > int(service.DEFAULTS["LimitNOFILE"][0]):
        options["LimitNOFILE"] = found.open_files
    if kept := [
        each for each in found.runtime if not (found.counts_processors and each.startswith("GOMAXPROCS="))
    ]:
        options["Environment"] = kept
    if any(path.startswith(("/home/", "/root/")) for path in (found.flags["data-dir"], found.wal or "")):
        options["ProtectHome"] = False
    return options


def _settings(found: RunningEtcd) -> Data:
    """Keep every setting, and switch off each of our defaults that it does not have: unset is a value too."""
    kept: Data = {name: value for name, value in sorted(found.flags.items()) if name not in OWNED}
    for port, prefix in (("client", ""), ("peer", "peer-")):
        if kept.pop(f"{prefix}client-cert-auth", "") != "true" and port in found.certificates.trusted:
            kept[f"{prefix}client-cert-auth"] = "false"
    unset = dict.fromkeys(name for name in settings.defaults(found.version) if name not in kept)
    if settings.GATES in kept:
        ours = settings.split_gates(settings.resolve(found.version, kept)[settings.GATES])
        kept[settings.GATES] = dict.fromkeys(ours, "false") | settings.split_gates(kept[settings.GATES])
    return unset | {name: _plain(value) for name, value in kept.items()}


def _plain(value: Any) -> Any:
    """Write booleans and numbers without quotes, as a person would."""
    if isinstance(value, dict):
        return {gate: _plain(state) for gate, state in value.items()}
    return (
        int(value)
        if re.fullmatch("0|[1-9][0-9]{0,18}", value)
        else {"true": True, "false": False}.get(value, value)
    )


def differences(each: Mapping[str, Data]) -> Iterator[str]:
    """Say where the inventories of single members differ, but a common one has one value. They are given by host."""
    values: dict[str, dict[str, str]] = {}
    for host, data in each.items():
        for key in data.keys() - {"nodes", "settings"}:
            for inner, value in data[key].items() if isinstance(data[key], dict) else [("", data[key])]:
                values.setdefault(f"{key}.{inner}".rstrip("."), {})[host] = settings.as_text(value)
    for key, by_host in sorted(values.items()):
        if len({by_host.get(host) for host in each}) > 1:
            seen = ", ".join(f"{host} has {by_host.get(host, 'the default')}" for host in each)
            yield f"the hosts differ in `{key}`: {seen}"


def merged(members: Mapping[SshTarget, RunningEtcd]) -> Data:
    """Return the inventory of members without `differences`, which are given by SSH host."""
    each = {host: describe(found) for host, found in members.items()}
    common = next(iter(each.values()))
    shared = {
        name: value
        for name, value in common.get("settings", {}).items()
        if all(data.get("settings", {}).get(name, ...) == value for data in each.values())
    }
    names = _names(members, each)
    everywhere = sorted(set.intersection(*names.values()))
    nodes = {}
    for host, data in each.items():
        ((name, node),) = data["nodes"].items()
        own = {key: value for key, value in data.get("settings", {}).items() if key not in shared}
        more = {
            **host.node_keys(node["address"]),
            "names": sorted(names[host] - {*everywhere}),
            "settings": own,
        }
        nodes[name] = node | {key: value for key, value in more.items() if value}
    pki = common.get("pki", {}) | ({"names": everywhere} if everywhere else {})
    whole = {
        **common,
        "nodes": {name: node if len(node) > 1 else node["address"] for name, node in nodes.items()},
    }
    return {key: value for key, value in (whole | {"pki": pki, "settings": shared}).items() if value}


def _names(
    members: Mapping[SshTarget, RunningEtcd], each: Mapping[SshTarget, Data]
) -> dict[SshTarget, set[str]]:
    """List the further names in each server certificate. Clients may use them, so later certificates get them too."""
    nodes = [(name.lower(), *node.values()) for data in each.values() for name, node in data["nodes"].items()]
    known = {*LOCAL, *(word for node in nodes for word in node)}
    found: dict[SshTarget, set[str]] = {host: set() for host in members}
    for host, one in members.items():
        server = one.certificates.leaves.get(Kind.SERVER)
        for name in {name.lower() for name in server.leaf.names} - known if server else ():
            with suppress(ValueError):
                found[host].add(words.alternative(name))
    return found
