"""Find the cluster's member on one host: what runs it, its settings, and its endpoint. Only reads."""

from __future__ import annotations

import posixpath
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Literal
from urllib.parse import SplitResult, urlsplit

from .... import scripts
from ....desired.inventory.model import ClusterSpec, url
from ....desired.layout import Layout
from ....errors import Failed, NotOurs, Refused
from ....remote.host import Command, Host
from ....values import untrusted
from . import config
from .candidates import MANIFESTS, FoundEtcd, candidates

_LOOPBACK = {"0.0.0.0": "127.0.0.1", "localhost": "127.0.0.1", "::": "::1"}  # noqa: S104 (recognised, not bound)


@dataclass(frozen=True)
class Located:
    """A member. The paths in the flags of its `etcd` are the host's."""

    etcd: FoundEtcd
    endpoint: SplitResult

    @property
    def data(self) -> str:
        return self.etcd.flags["data-dir"]

    @property
    def wal(self) -> str:
        """The directory with the files of its log."""
        return self.etcd.flags.get("wal-dir", f"{self.data}/member/wal")

    def with_data_in(self, folder: str) -> Located:
        """Return the member as if this folder in its data directory held its data."""
        return replace(self, etcd=replace(self.etcd, flags={"data-dir": f"{self.data}/{folder}"}))


def search(host: Host) -> str:
    """Have a host print all that may be an etcd, for `candidates` to read."""
    command = Command(scripts.load("attach/find"), (Layout.UNITS, *MANIFESTS), "look for etcd", writes=False)
    return host.run(command).text


def locate(cluster: ClusterSpec, host: Host) -> Located:
    """Raises a `Problem` if the host has no such member, or several."""
    found = [_with_settings(host, each) for each in candidates(search(host))]
    named = urlsplit(cluster.attach.endpoint or "")
    etcd = choose(host.name, found, named.port or cluster.ports.client)
    if etcd.ours:
        raise NotOurs(
            f"{host.name}: etcdctl-remote manages this etcd", "use the inventory that deployed or adopted it"
        )
    if not (endpoint := named if named.port else endpoint_of(etcd)):
        raise Failed(
            f"{host.name}: the settings in {etcd.runner} name no http or https URL for clients",
            "name the URL with --endpoint when you attach, or as `attach.endpoint` in the inventory",
        )
    return Located(etcd, endpoint)


def choose(host: str, found: Sequence[FoundEtcd], port: int) -> FoundEtcd:
    """Prefer the cluster's port to a process: a second etcd may run while the member is down."""
    fitting = [each for each in found if (endpoint := endpoint_of(each)) and endpoint.port == port] or found
    running = [each for each in fitting if each.pid]
    if not fitting:
        raise Failed(
            f"{host}: no etcd was found in a systemd unit, a static pod, or a container of root's Docker or Podman",
            "if its manifest was moved away, its unit is masked or its container engine is stopped, undo that",
        )
    if len({each.pid for each in running}) > 1:
        raise Refused(
            f"{host}: several etcd run here: in {', '.join(str(each.runner) for each in running)}",
            "choose one by its port, with --endpoint when you attach, or as `attach.endpoint` in the inventory",
        )
    return (running or fitting)[0]


def endpoint_of(etcd: FoundEtcd) -> SplitResult | None:
    """Choose the listener at which the host reaches it: the loopback if possible, which works without a network."""
    found = []
    for text in etcd.flags.get("listen-client-urls", "http://localhost:2379").split(","):
        parts = urlsplit(untrusted.url(text.strip().rstrip("/")))
        if parts.scheme in ("http", "https") and parts.hostname and parts.port:
            address = etcd.address or _LOOPBACK.get(parts.hostname, parts.hostname)
            found.append(urlsplit(url(address, parts.port, plain=parts.scheme == "http")))
    return min(found, key=lambda each: each.hostname not in _LOOPBACK.values(), default=None)


def read_files(
    host: Host,
    user: str,
    part: Literal["whole", "certificates", "exists"],
    paths: Sequence[str],
    *,
    secret: bool = False,
) -> dict[str, bytes]:
    """Read files as a user. Those that are missing or closed to that user are left out."""
    values = (user, part, *paths)
    command = Command(scripts.load("attach/read"), values, "read etcd's files", writes=False, secret=secret)
    contents = map(untrusted.decoded, host.run(command).text.split("\n") if paths else ())
    return {path: content for path, content in zip(paths, contents, strict=False) if content}


def _with_settings(host: Host, etcd: FoundEtcd) -> FoundEtcd:
    flags = etcd.flags
    if "config-file" in flags:
        path = etcd.on_host(posixpath.join(etcd.cwd, flags["config-file"]))
        text = read_files(host, etcd.user, "whole", [path]).get(path, b"")
        try:
            flags = config.from_file(text.decode("utf-8", "replace"))
        except ValueError as error:
            why = error if text else "its config file cannot be read"
            raise Failed(f"{host.name}: {etcd.runner}: {why}", f"correct {path} on that host") from None
        etcd = replace(etcd, config_file=path)
    flags = config.absolute(flags, etcd.cwd)
    paths = {name: etcd.on_host(path) for name, path in flags.items() if name.endswith(("-file", "-dir"))}
    return replace(etcd, flags=flags | paths)
