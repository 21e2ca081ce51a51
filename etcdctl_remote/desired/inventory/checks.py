"""Checks across the keys of an inventory.

They read the plain data, whatever its shape, so that their errors are reported together with the
schema's. Values of the wrong type are left to the schema.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from ...values.secret import redacted, split_login
from ..etcd import logs, versions
from ..etcd.settings import Complaint, check, resolve
from ..host import service
from ..layout import Layout
from . import attached, clients, places, signers, words
from .model import Version
from .relations import relations, unfit_key
from .yamltree import Finding, Mistake, Path, Tree, mapping


def mistakes(tree: Tree) -> tuple[list[Mistake], list[Mistake]]:
    """List errors and warnings across keys, sections and nodes."""
    data = tree.data
    errors = [tree.mistake(path, text, key=key) for path, key, text in _errors(data)]
    said = list(_settings(data)) + [
        (("service", item.flag), item) for item in service.check(mapping(data, "service"))
    ]
    errors += [tree.mistake(path, item.text, key=True) for path, item in said if not item.warning]
    warnings = [tree.mistake(path, item.text, key=True) for path, item in said if item.warning]
    warnings += [tree.mistake(path, text, key=key) for path, key, text in _warnings(data)]
    return errors, warnings


def _errors(data: object) -> Iterator[Finding]:
    nodes = mapping(data, "nodes")
    for name, node in nodes.items():
        yield from _one_node(("nodes", name), node)
    yield from _twice(nodes)
    yield from _loopback(nodes)
    yield from _ports(mapping(data, "ports"))
    if "tls" in mapping(mapping(data, "ports"), "metrics") and mapping(data, "listen").get("metrics"):
        yield (
            ("ports", "metrics", "tls"),
            True,
            "`listen.metrics` replaces this port; write `http://` there instead",
        )
    yield from _paths(data)
    yield from _sandboxed(data, refused=True)
    yield from _release(data)
    pki = mapping(data, "pki")
    if _whole(pki.get("leaf_days", 365), "days") > _whole(pki.get("ca_days", 3650), "days") > 0:
        yield (
            ("pki", "leaf_days"),
            False,
            "certificates would expire after their CA; expected at most `ca_days`",
        )
    yield from signers.errors(pki)
    yield from clients.errors(data)
    yield from attached.errors(data)
    yield from places.errors(mapping(data, "backup"))


def _one_node(path: Path, node: object) -> Iterator[Finding]:
    if isinstance(node, Mapping):
        address = node.get("address")
        interface = node.get("interface")
        if address is not None and interface is not None:
            yield (*path, "interface"), True, "both `address` and `interface` are set; keep only one"
        elif address is None and interface is None:
            yield path, True, f"node `{path[-1]}` has no address; expected `address` or `interface`"
        elif interface is not None and node.get("host") is None:
            text = "`interface` gives SSH no address to connect to; add `host` to this node"
            yield (*path, "interface"), True, text
    elif node is None:
        yield path, True, f"node `{path[-1]}` has no address; expected an IP address or a DNS name"


def _twice(nodes: Mapping[str, object]) -> Iterator[Finding]:
    """Find nodes that share a name, an advertised address or an SSH host."""
    seen: dict[tuple[str, str], str] = {}
    for name, node in nodes.items():
        for what, value, path in _identities(name, node):
            first = seen.setdefault((what, value.casefold()), name)
            if first != name:
                yield (
                    path,
                    what == "name",
                    f"{what} {value} is already used by node `{first}`; it must be unique",
                )


def _identities(name: str, node: object) -> Iterator[tuple[str, str, Path]]:
    path: Path = ("nodes", name)
    yield "name", name, path
    parts = node if isinstance(node, Mapping) else {"address": node}
    dialled = parts.get("advertise") or parts.get("address")
    key = "advertise" if parts.get("advertise") else "address"
    if isinstance(dialled, str):
        yield "address", _plain(dialled), (*path, key)
    host = parts.get("host")
    if isinstance(host, str):
        port = _whole(mapping(parts, "ssh").get("port"))
        yield "host", host + (f" port {port}" if port else ""), (*path, "host")


def _loopback(nodes: Mapping[str, object]) -> Iterator[Finding]:
    for name, node in nodes.items():
        parts = node if isinstance(node, Mapping) else {"address": node}
        address = parts.get("address")
        if len(nodes) > 1 and isinstance(address, str) and words.is_loopback(address):
            text = f"{words.loopback_refused(address)}. To move a member that is already running, use `readdress`"
            yield ("nodes", name, "address"), False, text


def _ports(ports: Mapping[str, object]) -> Iterator[Finding]:
    given = {key: _whole(mapping(ports, key).get("port", port)) for key, port in ports.items()}
    taken = {"client": 2379, "peer": 2380} | {key: port for key, port in given.items() if port}
    for key, port in taken.items():
        other = next(other for other, same in taken.items() if same == port)
        if other != key:
            path = ("ports", key if key in ports else other)
            yield path, False, f"port {port} is used for both `{other}` and `{key}`; expected different ports"


def _paths(data: object) -> Iterator[Finding]:
    paths = mapping(data, "paths")
    given = _places(data)
    for key, path in given.items():
        for other, outer in given.items():
            inside = path.startswith(outer + "/") and "bin" not in (key, other)
            if (key, other) == ("wal", "data"):  # it may lie beside etcd's own files
                inside = f"{path}/".startswith(f"{outer}/member/")
            if key in paths and (inside or (key > other and path == outer)):
                where = "the same as" if path == outer else "inside"
                yield ("paths", key), False, f"{path} is {where} `{other}`; expected a separate directory"


def _places(data: object) -> dict[str, str]:
    """Return the directories under `paths`, with the defaults for those not given."""
    named = {key: path.rstrip("/") for key, path in mapping(data, "paths").items() if isinstance(path, str)}
    return {"config": Layout().config, "data": Layout().data} | named


def _release(data: object) -> Iterator[Finding]:
    release = mapping(data, "release")
    version = _version(data)
    url = release.get("url")
    sums = mapping(release, "sha256")
    plain = isinstance(url, str) and url.startswith("http://") and not release.get("archive")
    pinned = any(version and name.startswith(f"etcd-v{version}-linux-") for name in sums)
    if release.get("from") == "distribution" and (
        unused := sorted(release.keys() & {"url", "fetch", "archive", "sha256"})
    ):
        yield (
            ("release", unused[0]),
            True,
            f"`{unused[0]}` has no effect with `from: distribution`; keep only one",
        )
    elif plain and not pinned:
        text = (
            "a download over plain http can be forged; use https, or put the archive's checksum under `release.sha256`"
            + (f", as etcd-v{version}-linux-ARCH.tar.gz" if version else "")
        )
        yield ("release", "url"), False, text


def _settings(data: object) -> Iterator[tuple[Path, Complaint]]:
    version = _version(data)
    common = mapping(data, "settings")
    if version is None:
        return
    key = str(mapping(data, "pki").get("key") or "")
    for item in check(common, version):
        yield ("settings", item.flag), item
    for name, node in mapping(data, "nodes").items():
        own = mapping(node, "settings")
        for item in check(own, version):
            yield ("nodes", name, "settings", item.flag), item
        merged = resolve(version, common, own)
        for item in (
            *relations(merged),
            *unfit_key(merged, key),
            *logs.complaints(merged, _places(data), mapping(data, "service")),
        ):
            path: Path = ("nodes", name, "settings") if item.flag in own else ("settings",)
            yield (*path, item.flag), item


def _warnings(data: object) -> Iterator[Finding]:
    nodes = mapping(data, "nodes")
    version = _version(data)
    if len(nodes) > 1 and len(nodes) % 2 == 0:
        text = f"{len(nodes)} members tolerate no more failures than {len(nodes) - 1}; use an odd number"
        yield ("nodes",), True, text
    if len(nodes) > 7:
        yield ("nodes",), True, f"{len(nodes)} members make every write slow; use at most 7"
    for advice in versions.advice(version) if version else ():
        yield ("version",), False, advice
    yield from _readable(data)
    yield from clients.warnings(data)
    yield from _sandboxed(data, refused=False)
    for flag in ("heartbeat-interval", "election-timeout"):
        written = (
            mapping(node, "settings").get(flag, mapping(data, "settings").get(flag))
            for node in nodes.values()
        )
        if len({_whole(value, "ms") for value in written}) > 1:
            yield ("nodes",), True, f"`{flag}` differs between nodes; use the same value on all nodes"
    if isinstance(data, Mapping) and data.get("user") == "root":
        yield ("user",), False, "etcd does not need root; use a system user such as etcd"


def _sandboxed(data: object, *, refused: bool) -> Iterator[Finding]:
    """Find directories that the unit's sandbox keeps from etcd: the errors if `refused`, else the warnings.

    Some are only warnings because a drop-in on the hosts may allow them. Such a cluster may be running, and must
    still be backed up. `check` and `deploy` look at the drop-ins.
    """
    for key, path in _places(data).items():
        text = service.hidden(path, mapping(data, "service"), writes=key in ("data", "wal"))
        if text and path.startswith(("/home/", "/root/", "/tmp/")) is refused:  # noqa: S108 (names, not used)
            named = key in mapping(data, "paths")
            yield (("paths", key), False, text) if named else (("service",), False, f"{path}: {text}")


def _readable(data: object) -> Iterator[Finding]:
    """Find logins that others could read: on the network to the mirror, or in the unit."""
    url = mapping(data, "release").get("url")
    if isinstance(url, str) and url.startswith("http://") and split_login(url)[1]:
        yield ("release", "url"), False, "others can read a login that is sent over plain http; use https"
    for section in ("service", "settings"):
        for key, value in mapping(data, section).items():
            if redacted(str(value)) != str(value):
                text = f"every user on the hosts can read the login in `{key}`; move it to a file that only root can read"
                yield (section, key), True, text


def _version(data: object) -> Version | None:
    text = data.get("version") if isinstance(data, Mapping) else None
    try:
        return versions.wanted(text) if isinstance(text, str) else None
    except ValueError:
        return None


def _plain(address: str) -> str:
    try:
        return words.address(address)
    except ValueError:
        return address


def _whole(value: object, unit: str = "") -> int:
    value = words.number(value, unit)
    return value if isinstance(value, int) and not isinstance(value, bool) else 0
