"""Checks across the keys of an inventory.

They read the plain data, whatever its shape, so that their errors are reported together with the schema's. Values of the
wrong type are left to the schema: `mapping(data, key)` is then empty, and `_whole_number` is 0. An `InventoryFault` has the
path of keys to the mistake; with `key=True` it points at the key and not at its value. `Tree` adds line and column.
"""

from collections.abc import Iterator, Mapping

from ...values.secret import redact, split_login
from ..etcd import logs, versions
from ..etcd.settings import Complaint, check, resolve
from ..host import service
from ..layout import Layout
from . import attached, backup_locations, client_checks, value_checks
from .model import Version
from .setting_checks import check_combinations, check_key_type
from .yamltree import InventoryFault, Mistake, Path, Tree, mapping, staying


def mistakes(tree: Tree) -> tuple[list[Mistake], list[Mistake]]:
    """List errors and warnings across keys, sections and nodes."""
    data = tree.data
    errors = [tree.locate(fault) for fault in _errors(data)]
    warnings = []
    complaints = list(_settings(data))
    for complaint in service.check(mapping(data, "service")):
        complaints.append((("service", complaint.flag), complaint))
    for path, complaint in complaints:
        mistake = tree.mistake(path, complaint.text, key=True)
        if complaint.warning:
            warnings.append(mistake)
        else:
            errors.append(mistake)
    warnings += [tree.locate(fault) for fault in _warnings(data)]
    return errors, warnings


def _errors(data: object) -> Iterator[InventoryFault]:
    nodes = mapping(data, "nodes")
    for name, node in nodes.items():
        yield from _address_faults(("nodes", name), node)
    if nodes and not staying(data, "nodes"):
        text = "every node has `remove: true`; keep at least one, or run `destroy` to remove the cluster"
        yield InventoryFault(("nodes",), text, key=True)
    yield from _duplicates(nodes)
    yield from _loopback_faults(nodes)
    yield from _ports(mapping(data, "ports"))
    if "tls" in mapping(mapping(data, "ports"), "metrics") and mapping(data, "listen").get("metrics"):
        yield InventoryFault(
            ("ports", "metrics", "tls"),
            "`listen.metrics` replaces this port; write `http://` there instead",
            key=True,
        )
    yield from _paths(data)
    yield from _sandbox_faults(data, as_errors=True)
    yield from _release(data)
    pki = mapping(data, "pki")
    yield from _lifetime_faults(pki)
    yield from _pki_errors(pki)
    yield from client_checks.errors(data)
    yield from attached.errors(data)
    yield from backup_locations.errors(mapping(data, "backup"))


def _lifetime_faults(pki: Mapping[str, object]) -> Iterator[InventoryFault]:
    leaf_days = _whole_number(pki.get("leaf_days", 365), "days")
    ca_days = _whole_number(pki.get("ca_days", 3650), "days")
    if leaf_days > ca_days > 0:  # 0 stands for a value that is no number, which the schema reports
        yield InventoryFault(
            ("pki", "leaf_days"), "certificates would expire after their CA; expected at most `ca_days`"
        )


def _address_faults(path: Path, node: object) -> Iterator[InventoryFault]:
    if isinstance(node, Mapping):
        address = node.get("address")
        interface = node.get("interface")
        if address is not None and interface is not None:
            yield InventoryFault(
                (*path, "interface"), "both `address` and `interface` are set; keep only one", key=True
            )
        elif address is None and interface is None:
            yield InventoryFault(
                path, f"node `{path[-1]}` has no address; expected `address` or `interface`", key=True
            )
        elif interface is not None and node.get("host") is None:
            text = "`interface` gives SSH no address to connect to; add `host` to this node"
            yield InventoryFault((*path, "interface"), text, key=True)
    elif node is None:
        yield InventoryFault(
            path, f"node `{path[-1]}` has no address; expected an IP address or a DNS name", key=True
        )


def _duplicates(nodes: Mapping[str, object]) -> Iterator[InventoryFault]:
    """Find nodes that share a name, an advertised address or an SSH host."""
    owners: dict[tuple[str, str], str] = {}
    for name, node in nodes.items():
        for kind, value, path in _unique_values(name, node):
            owner = owners.setdefault((kind, value.casefold()), name)
            if owner == name:
                continue
            marked = [node for node in (owner, name) if mapping(nodes, node).get("remove")]
            fix = (
                f"delete the entry `{marked[0]}` once `deploy` has removed it"
                if marked
                else "it must be unique"
            )
            yield InventoryFault(
                path, f"{kind} {value} is already used by node `{owner}`; {fix}", key=kind == "name"
            )


def _unique_values(name: str, node: object) -> Iterator[tuple[str, str, Path]]:
    """Yield the kind, the value and the path of each thing that no two nodes may share."""
    path: Path = ("nodes", name)
    yield "name", name, path
    parts = node if isinstance(node, Mapping) else {"address": node}
    address = parts.get("advertise") or parts.get("address")
    key = "advertise" if parts.get("advertise") else "address"
    if isinstance(address, str):
        yield "address", _normalised_address(address), (*path, key)
    host = parts.get("host")
    if isinstance(host, str):
        port = _whole_number(mapping(parts, "ssh").get("port"))
        yield "host", host + (f" port {port}" if port else ""), (*path, "host")


def _loopback_faults(nodes: Mapping[str, object]) -> Iterator[InventoryFault]:
    for name, node in nodes.items():
        parts = node if isinstance(node, Mapping) else {"address": node}
        address = parts.get("address")
        if len(nodes) > 1 and isinstance(address, str) and value_checks.is_loopback(address):
            text = f"{value_checks.why_no_loopback(address)}. To move a member that is already running, use `readdress`"
            yield InventoryFault(("nodes", name, "address"), text)


def _ports(ports: Mapping[str, object]) -> Iterator[InventoryFault]:
    # A port is a number, or for metrics also a map such as `{port: 2381, tls: false}`.
    written = {key: _whole_number(mapping(ports, key).get("port", port)) for key, port in ports.items()}
    in_use = {"client": 2379, "peer": 2380} | {key: port for key, port in written.items() if port}
    for key, port in in_use.items():
        first_key = next(other for other, other_port in in_use.items() if other_port == port)
        if first_key != key:
            text = f"port {port} is used for both `{first_key}` and `{key}`; expected different ports"
            yield InventoryFault(("ports", key if key in ports else first_key), text)


def _paths(data: object) -> Iterator[InventoryFault]:
    """Find directories under `paths` that are equal or nested. `bin` may lie in another one, or contain one."""
    paths = mapping(data, "paths")
    directories = _directories(data)
    for key, path in directories.items():
        for other, outer in directories.items():
            inside = path.startswith(outer + "/") and "bin" not in (key, other)
            if (key, other) == ("wal", "data"):  # the WAL may be in the data directory, but not in `member/`
                inside = f"{path}/".startswith(f"{outer}/member/")
            is_duplicate = path == outer and key > other  # report each pair only once
            if not (inside or is_duplicate):
                continue
            if key in paths:  # report it at a key that the file has
                where = "the same as" if path == outer else "inside"
                yield InventoryFault(
                    ("paths", key), f"{path} is {where} `{other}`; expected a separate directory"
                )
            else:
                text = f"{outer} {'is' if path == outer else 'contains'} the default of `{key}`"
                yield InventoryFault(("paths", other), f"{text}; expected a separate directory")


def _directories(data: object) -> dict[str, str]:
    """Return the directories under `paths`, with the defaults for those not given."""
    named = {key: path.rstrip("/") for key, path in mapping(data, "paths").items() if isinstance(path, str)}
    return {"bin": Layout().bin, "config": Layout().config, "data": Layout().data} | named


def _release(data: object) -> Iterator[InventoryFault]:
    release = mapping(data, "release")
    version = _version(data)
    url = release.get("url")
    sums = mapping(release, "sha256")
    over_http = isinstance(url, str) and url.startswith("http://") and not release.get("archive")
    pinned = any(version and name.startswith(f"etcd-v{version}-linux-") for name in sums)
    unused = sorted(release.keys() & {"url", "fetch", "archive", "sha256"})
    if release.get("from") == "distribution" and unused:
        yield InventoryFault(
            ("release", unused[0]),
            f"`{unused[0]}` has no effect with `from: distribution`; keep only one",
            key=True,
        )
    elif over_http and not pinned:
        text = (
            "a download over plain http can be forged; use https, or put the archive's checksum under `release.sha256`"
            + (f", as etcd-v{version}-linux-ARCH.tar.gz" if version else "")
        )
        yield InventoryFault(("release", "url"), text)


def _settings(data: object) -> Iterator[tuple[Path, Complaint]]:
    version = _version(data)
    common = mapping(data, "settings")
    if version is None:
        return
    key_type = str(mapping(data, "pki").get("key") or "")
    for complaint in check(common, version):
        yield ("settings", complaint.flag), complaint
    for name, node in staying(data, "nodes").items():
        node_settings = mapping(node, "settings")
        for complaint in check(node_settings, version):
            yield ("nodes", name, "settings", complaint.flag), complaint
        merged = resolve(version, common, node_settings)
        for complaint in (
            *check_combinations(merged),
            *check_key_type(merged, key_type),
            *logs.complaints(merged, _directories(data), mapping(data, "service")),
        ):
            path: Path = ("nodes", name, "settings") if complaint.flag in node_settings else ("settings",)
            yield (*path, complaint.flag), complaint


def _warnings(data: object) -> Iterator[InventoryFault]:
    nodes = staying(data, "nodes")
    version = _version(data)
    if len(nodes) > 1 and len(nodes) % 2 == 0:
        text = f"{len(nodes)} members tolerate no more failures than {len(nodes) - 1}; use an odd number"
        yield InventoryFault(("nodes",), text, key=True)
    if len(nodes) > 7:
        yield InventoryFault(
            ("nodes",), f"{len(nodes)} members make every write slow; use at most 7", key=True
        )
    if version:
        for advice in versions.advice(version):
            yield InventoryFault(("version",), advice)
    yield from _exposed_logins(data)
    yield from client_checks.warnings(data)
    yield from _sandbox_faults(data, as_errors=False)
    for flag in ("heartbeat-interval", "election-timeout"):
        cluster_value = mapping(data, "settings").get(flag)
        written = (mapping(node, "settings").get(flag, cluster_value) for node in nodes.values())
        if len({_whole_number(value, "ms") for value in written}) > 1:
            yield InventoryFault(
                ("nodes",), f"`{flag}` differs between nodes; use the same value on all nodes", key=True
            )
    if isinstance(data, Mapping) and data.get("user") == "root":
        yield InventoryFault(("user",), "etcd does not need root; use a system user such as etcd")


def _sandbox_faults(data: object, *, as_errors: bool) -> Iterator[InventoryFault]:
    """Find directories that etcd cannot use in the unit's sandbox. Yield the errors if `as_errors`, else the warnings.

    A directory below /home, /root or /tmp is an error. Others are only warnings, because a drop-in on the hosts may allow
    them: such a cluster may be running, and must still be backed up. `check` and `deploy` look at the drop-ins.
    """
    for key, path in _directories(data).items():
        text = service.why_hidden(path, mapping(data, "service"), writes=key in ("data", "wal"))
        is_error = path.startswith(("/home/", "/root/", "/tmp/"))  # noqa: S108 (names, not used)
        if text and is_error == as_errors:
            if key in mapping(data, "paths"):
                yield InventoryFault(("paths", key), text)
            else:
                yield InventoryFault(("service",), f"{path}: {text}")


def _exposed_logins(data: object) -> Iterator[InventoryFault]:
    """Find logins that others could read: on the network to the mirror, or in the unit."""
    url = mapping(data, "release").get("url")
    if isinstance(url, str) and url.startswith("http://"):
        _, login = split_login(url)
        if login:
            text = "others can read a login that is sent over plain http; use https"
            yield InventoryFault(("release", "url"), text)
    for section in ("service", "settings"):
        for key, value in mapping(data, section).items():
            if redact(str(value)) != str(value):  # the value has a login
                text = f"every user on the hosts can read the login in `{key}`; move it to a file that only root can read"
                yield InventoryFault((section, key), text, key=True)


def _version(data: object) -> Version | None:
    text = data.get("version") if isinstance(data, Mapping) else None
    try:
        return versions.parse_known(text) if isinstance(text, str) else None
    except ValueError:
        return None


def _normalised_address(address: str) -> str:
    try:
        return value_checks.check_address(address)
    except ValueError:
        return address


def _whole_number(value: object, unit: str = "") -> int:
    value = value_checks.parse_number(value, unit)
    return value if isinstance(value, int) and not isinstance(value, bool) else 0


def _pki_errors(pki: Mapping[str, object]) -> Iterator[InventoryFault]:
    """List contradictions under `pki`. Values of the wrong type are left to the schema."""
    ca_key = mapping(pki, "ca_key")
    external = pki.get("external")
    yield from _ca_key(ca_key)
    if not isinstance(external, Mapping):
        return
    yield from _external(external, separate_peer_ca=pki.get("peer_ca", "separate") == "separate")
    if ca_key.get("protect", "none") != "none":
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
