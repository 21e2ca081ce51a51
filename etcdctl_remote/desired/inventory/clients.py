"""Checks of `clients` and `auth` across their keys. They read the plain data, as `checks` does."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from . import words
from .yamltree import Finding, Path, mapping

PATRONI_PREFIX = "/service/"
"""Patroni's default `namespace`."""
STATIC_POD = "static-pod"
"""The `reload` that is built in, for kubeadm's API server."""
_NEEDS_READY = (
    f"`{STATIC_POD}` could stop all API servers at once; add `ready: curl -sfk https://localhost:6443/readyz`"
)
_WITHOUT_PREFIX = ("patroni", "apiserver", "prometheus")
_WITH_PASSWORDS = (
    "etcd takes no user from a certificate here, and kube-apiserver cannot log in with a password"
)


def errors(data: object) -> Iterator[Finding]:
    """Find what could not be delivered, and clients that `auth` would lock out."""
    auth = isinstance(data, Mapping) and data.get("auth") is True
    settings = [
        mapping(data, "settings"),
        *(mapping(node, "settings") for node in mapping(data, "nodes").values()),
    ]
    if auth and any(each.get("auth-token") is not None for each in settings):
        yield ("auth",), True, "`auth: true` sets up JWT tokens itself; remove `auth-token` from `settings`"
    unnamed = mapping(data, "tls").get("clients") in (False, "off") or any(
        each.get("client-cert-auth") in (False, "false") for each in settings
    )
    for path, client in _clients(data):
        kind = client.get("kind")
        if path[1] in mapping(data, "nodes"):
            yield path, True, f"`{path[1]}` is the name of a node; choose another name for the client"
        if auth and kind == "apiserver" and unnamed:
            yield (*path, "kind"), False, f"{_WITH_PASSWORDS}; turn on TLS and `client-cert-auth` first"
        if auth and kind not in _WITHOUT_PREFIX and client.get("prefix") in (None, []):
            yield (
                path,
                True,
                'with `auth`, a client may use only the keys under its `prefix`; add one, or "" for all',
            )
        if client.get("reload") == STATIC_POD and not client.get("ready"):
            yield (*path, "reload"), False, _NEEDS_READY
        yield from _place(path, client)
    yield from _twice(data)


def warnings(data: object) -> Iterator[Finding]:
    """Find prefixes that allow more than they seem to."""
    for path, client in _clients(data):
        given = client.get("prefix")
        if given and client.get("kind") == "apiserver":
            yield (
                (*path, "prefix"),
                True,
                "an API server compacts, so it gets the role root: `prefix` has no effect",
            )
        for prefix in given if isinstance(given, list) else [given]:
            if isinstance(prefix, str) and prefix and not prefix.endswith("/"):
                text = (
                    f"the prefix {prefix} also allows keys such as {prefix}-other/x; did you mean {prefix}/?"
                )
                yield (*path, "prefix"), False, text


def _place(path: Path, client: Mapping[str, object]) -> Iterator[Finding]:
    to = client.get("to")
    if client.get("hosts") and isinstance(to, str):
        try:
            words.own_path(to)
        except ValueError as error:
            yield (*path, "to"), False, str(error).replace("only etcd uses", "only this client uses")
    if not client.get("hosts") and client.get("group"):
        yield (*path, "group"), True, "`group` needs `hosts`: on this computer, only you can read the files"


def _twice(data: object) -> Iterator[Finding]:
    """Find a host that is described in two ways, and a directory of two clients."""
    described: dict[str, object] = {}
    used: dict[tuple[str, str], str | int] = {}
    for path, client in _clients(data):
        for name, host in mapping(client, "hosts").items():
            if described.setdefault(name, host) != host:
                text = f"another client describes the host {name} differently; write the same for both"
                yield (*path, "hosts", name), True, text
        to = client.get("to")
        for name in mapping(client, "hosts") or [""]:
            if isinstance(to, str) and (first := used.setdefault((name, to.rstrip("/")), path[1])) != path[1]:
                yield (
                    (*path, "to"),
                    False,
                    f"the client `{first}` has this directory too; expected one for each",
                )


def _clients(data: object) -> Iterator[tuple[Path, Mapping[str, object]]]:
    clients = mapping(data, "clients")
    return ((("clients", name), mapping(clients, name)) for name in clients)
