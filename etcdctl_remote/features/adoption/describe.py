"""Describe the running members as an inventory, so that our unit runs each member exactly as it runs now. Pure.

Listeners that an inventory cannot express raise ValueError, with one sentence. Other obstacles are not checked here.
"""

import re
from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Any, get_args
from urllib.parse import SplitResult, urlsplit

from ...desired.etcd import settings
from ...desired.etcd.owned import OWNED
from ...desired.host import service
from ...desired.inventory import value_checks
from ...desired.inventory.model import KeyType, PkiSpec
from ...desired.inventory.setting_checks import default_key_type
from ...desired.inventory.ssh_target import SshTarget
from ...desired.layout import Layout
from ...observed.member.member_state import Member
from ...pki.profiles import Kind
from ...values import untrusted
from .running_etcd import RunningEtcd

Data = dict[str, Any]
"""Plain data, as in an inventory."""

LOCAL = ("localhost", "127.0.0.1", "::1")
_EVERYWHERE = tuple(address.strip("[]") for address in value_checks.EVERYWHERE)


def describe(etcd: RunningEtcd) -> Data:
    """Return the inventory of this member alone, without the keys `cluster` and `ssh`."""
    member = own_entry(etcd)
    peer = urlsplit(member.peer_urls[0])
    client = urlsplit(member.client_urls[0])
    address = _address(etcd, client.hostname or "")
    node: Data = {"address": address}
    if address != client.hostname:
        node["advertise"] = client.hostname
    paths = {"config": Layout.ADOPTED_CONFIG, "data": etcd.flags["data-dir"]}
    if etcd.wal:
        paths["wal"] = etcd.wal
    sections: Data = {
        "version": str(etcd.version),
        "nodes": {member.name: node},
        "user": etcd.user,
        "paths": paths,
        "ports": ports_section(client, peer),
        "listen": _listen(etcd, address, client, peer),
        "tls": tls_section(client, peer),
        "pki": _pki(etcd),
        "release": {"from": "distribution"} if etcd.debian_build else {},
        "service": _service(etcd),
        "settings": _settings(etcd),
    }
    return {key: value for key, value in sections.items() if value}


def ports_section(client: SplitResult, peer: SplitResult) -> Data:
    ports = (("client", client.port, 2379), ("peer", peer.port, 2380))
    return {kind: port for kind, port, usual in ports if port and port != usual}


def tls_section(client: SplitResult, peer: SplitResult) -> Data:
    return {kind: "off" for kind, url in (("clients", client), ("peers", peer)) if url.scheme == "http"}


def own_entry(etcd: RunningEtcd) -> Member:
    """Return the member's entry in the member list. That entry decides, because the `initial-*` settings may be stale."""
    members = etcd.member.members or ()
    entry = next((member for member in members if member.id == etcd.member.member_id), None)
    if entry is None or entry.name != etcd.flags["name"]:
        raise ValueError("another member answers at its client URL, or its name was changed since it started")
    if not (entry.peer_urls and entry.client_urls):
        raise ValueError("it advertises no URL for clients or for peers")
    return entry


def _urls(etcd: RunningEtcd, kind: str) -> list[SplitResult]:
    default = {"client": "http://localhost:2379", "peer": "http://localhost:2380"}.get(kind, "")
    texts = [
        text.strip().rstrip("/") for text in etcd.flags.get(f"listen-{kind}-urls", default).split(",") if text
    ]
    for text in texts:
        if not (untrusted.url(text) and text.startswith("http") and urlsplit(text).port):
            raise ValueError(f"it listens on {text}, which is not an http or https URL with a port")
    return list(map(urlsplit, texts))


def _address(etcd: RunningEtcd, advertised: str) -> str:
    """Return the address that the member binds; the advertised one if it only binds the loopback or all addresses."""
    bound = [url.hostname or "" for kind in ("peer", "client") for url in _urls(etcd, kind)]
    specific = [host for host in bound if host not in (*LOCAL, *_EVERYWHERE)]
    if advertised == "localhost":
        return "127.0.0.1"
    return advertised if advertised in specific or not specific else specific[0]


def _listen(etcd: RunningEtcd, address: str, client: SplitResult, peer: SplitResult) -> Data:
    """Return the section `listen`: the listeners that differ from our defaults, with the node's own address first."""
    local = "[::1]" if ":" in address else "127.0.0.1"
    defaults = {
        "client": {value_checks.OWN_ADDRESS} | ({local} - {address}),
        "peer": {value_checks.OWN_ADDRESS},
    }
    main_entries = (value_checks.OWN_ADDRESS, *value_checks.EVERYWHERE)  # they cover the node's address
    section = {"metrics": [_entry(url, address, main=None) for url in _urls(etcd, "metrics")]}
    for kind, main in (("client", client), ("peer", peer)):
        entries = sorted(
            {_entry(url, address, main) for url in _urls(etcd, kind)},
            key=lambda entry: (entry not in main_entries, entry),  # a main entry first
        )
        has_second_scheme = any(f"{scheme}://{entries[0]}" in entries for scheme in ("http", "https"))
        if entries[0] not in main_entries or has_second_scheme:
            raise ValueError(
                f"its {kind} port does not listen on {address} with just the scheme and port that it advertises: "
                f"correct `listen-{kind}-urls`, and restart the member"
            )
        if main.scheme == "http" and any(entry.startswith("https://") for entry in entries):
            raise ValueError(f"its {kind} port advertises http, but also listens on https")
        section[kind] = [] if set(entries) == defaults[kind] else entries
    return {kind: entries for kind, entries in section.items() if entries}


def _entry(url: SplitResult, address: str, main: SplitResult | None) -> str:
    """Format one entry of `listen`. Omit the scheme and the port where they equal those of the advertised URL `main`."""
    host = url.hostname or ""
    is_own_address = host == address or (host, address) == ("localhost", "127.0.0.1")
    scheme = "" if main and url.scheme == main.scheme else f"{url.scheme}://"
    port = "" if main and url.port == main.port else f":{url.port}"
    if is_own_address:
        host = value_checks.OWN_ADDRESS
    elif ":" in host:
        host = f"[{host}]"
    return scheme + host + port


def _pki(etcd: RunningEtcd) -> Data:
    """Return the section `pki`. It keeps the key type, because clients or `cipher-suites` may allow no other."""
    trusted = etcd.certificates.trusted
    server = etcd.certificates.leaves.get(Kind.SERVER)
    shared = {"peer_ca": "same"} if trusted.get("client", b"") == trusted.get("peer") else {}
    default_key = default_key_type([etcd.flags])
    key = server.leaf.key_type if server and server.leaf.key_type in get_args(KeyType) else default_key
    is_default = key == default_key == PkiSpec().key
    return shared if is_default else shared | {"key": key}


def _service(etcd: RunningEtcd) -> Data:
    options: Data = {}
    if etcd.open_files > int(service.DEFAULTS["LimitNOFILE"][0]):
        options["LimitNOFILE"] = etcd.open_files
    left_out = ("GOMAXPROCS=",) if etcd.computes_gomaxprocs else ()
    if variables := [variable for variable in etcd.go_variables if not variable.startswith(left_out)]:
        options["Environment"] = variables
    if any(path.startswith(("/home/", "/root/")) for path in (etcd.flags["data-dir"], etcd.wal or "")):
        options["ProtectHome"] = False
    return options


def _settings(etcd: RunningEtcd) -> Data:
    """Keep every setting of the member, and switch off each of our defaults that it lacks, by setting it to null."""
    # `OWNED` are the flags that we derive from other keys of the inventory.
    member_settings: Data = {name: value for name, value in sorted(etcd.flags.items()) if name not in OWNED}
    for port, prefix in (("client", ""), ("peer", "peer-")):
        demands_certificate = member_settings.pop(f"{prefix}client-cert-auth", "") == "true"
        if not demands_certificate and port in etcd.certificates.trusted:
            member_settings[f"{prefix}client-cert-auth"] = "false"
    nulls = dict.fromkeys(name for name in settings.defaults(etcd.version) if name not in member_settings)
    if settings.GATES in member_settings:
        our_gates = settings.split_gates(settings.resolve(etcd.version, member_settings)[settings.GATES])
        its_gates = settings.split_gates(member_settings[settings.GATES])
        member_settings[settings.GATES] = dict.fromkeys(our_gates, "false") | its_gates
    return nulls | {name: _plain(value) for name, value in member_settings.items()}


def _plain(value: Any) -> Any:
    """Write booleans and numbers without quotes, as a person would."""
    if isinstance(value, dict):
        return {gate: _plain(state) for gate, state in value.items()}
    if re.fullmatch("0|[1-9][0-9]{0,18}", value):
        return int(value)
    return {"true": True, "false": False}.get(value, value)


def differences(inventories: Mapping[str, Data]) -> Iterator[str]:
    """Name the keys in which the members' own inventories differ. `nodes` and `settings` may: they can be set per node."""
    values: dict[str, dict[str, str]] = {}  # such as {"ports.client": {HOST: "4001"}}
    for host, data in inventories.items():
        for key in data.keys() - {"nodes", "settings"}:
            section = data[key] if isinstance(data[key], dict) else {"": data[key]}
            for inner, value in section.items():
                values.setdefault(f"{key}.{inner}".rstrip("."), {})[host] = settings.as_text(value)
    for key, by_host in sorted(values.items()):
        if len({by_host.get(host) for host in inventories}) > 1:
            listed = ", ".join(f"{host} has {by_host.get(host, 'the default')}" for host in inventories)
            yield f"the hosts differ in `{key}`: {listed}"


def merge_members(members: Mapping[SshTarget, RunningEtcd]) -> Data:
    """Merge the members, given by SSH host, into one inventory. The caller has checked that they have no `differences`."""
    inventories = {host: describe(etcd) for host, etcd in members.items()}
    first = next(iter(inventories.values()))
    shared_settings = {  # `...` stands for a missing setting, because None is a value
        name: value
        for name, value in first.get("settings", {}).items()
        if all(data.get("settings", {}).get(name, ...) == value for data in inventories.values())
    }
    names = _extra_names(members, inventories)
    shared_names = sorted(set.intersection(*names.values()))
    nodes = {}
    for host, data in inventories.items():
        ((name, node),) = data["nodes"].items()
        own_settings = {
            key: value for key, value in data.get("settings", {}).items() if key not in shared_settings
        }
        optional = {
            **host.node_keys(node["address"]),
            "names": sorted(names[host] - {*shared_names}),
            "settings": own_settings,
        }
        nodes[name] = node | {key: value for key, value in optional.items() if value}
    pki = first.get("pki", {}) | ({"names": shared_names} if shared_names else {})
    short_nodes = {name: node if len(node) > 1 else node["address"] for name, node in nodes.items()}
    inventory = {**first, "nodes": short_nodes, "pki": pki, "settings": shared_settings}
    return {key: value for key, value in inventory.items() if value}


def _extra_names(
    members: Mapping[SshTarget, RunningEtcd], inventories: Mapping[SshTarget, Data]
) -> dict[SshTarget, set[str]]:
    """List the extra names in each server certificate. Clients may use them, so later certificates get them too."""
    nodes = [
        (name.lower(), *node.values())
        for data in inventories.values()
        for name, node in data["nodes"].items()
    ]
    usual_names = {*LOCAL, *(word for node in nodes for word in node)}
    names: dict[SshTarget, set[str]] = {host: set() for host in members}
    for host, etcd in members.items():
        server = etcd.certificates.leaves.get(Kind.SERVER)
        if server is None:
            continue
        for name in {name.lower() for name in server.leaf.names} - usual_names:
            with suppress(ValueError):
                names[host].add(value_checks.check_alt_name(name))
    return names
