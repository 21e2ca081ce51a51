"""Checks of `clients` and `auth` across their keys. They read the plain data, and leave wrong types to the schema."""

from collections.abc import Iterator, Mapping

from . import value_checks
from .yamltree import InventoryFault, Path, mapping, staying

PATRONI_PREFIX = "/service/"  # Patroni's default `namespace`
STATIC_POD = "static-pod"
"""A value of `reload` that is no command, but restarts kubeadm's API server in a built-in way."""
_NEEDS_READY = (
    f"`{STATIC_POD}` could stop all API servers at once; add `ready: curl -sfk https://localhost:6443/readyz`"
)
_KINDS_NEEDING_NO_PREFIX = ("patroni", "apiserver", "prometheus")
_APISERVER_CANNOT_LOG_IN = (
    "etcd takes no user from a certificate here, and kube-apiserver cannot log in with a password"
)


def errors(data: object) -> Iterator[InventoryFault]:
    """Find clients whose files could not be delivered, and clients that `auth` would lock out."""
    auth = isinstance(data, Mapping) and data.get("auth") is True
    settings = [
        mapping(data, "settings"),
        *(mapping(node, "settings") for node in mapping(data, "nodes").values()),
    ]
    if auth and any(layer.get("auth-token") is not None for layer in settings):
        yield InventoryFault(
            ("auth",), "`auth: true` sets up JWT tokens itself; remove `auth-token` from `settings`", key=True
        )
    without_tls = mapping(data, "tls").get("clients") in (False, "off")
    without_certificates = any(layer.get("client-cert-auth") in (False, "false") for layer in settings)
    for path, client in _clients(data):
        _, name = path
        kind = client.get("kind")
        if name in mapping(data, "nodes"):
            yield InventoryFault(
                path, f"`{name}` is the name of a node; choose another name for the client", key=True
            )
        if auth and kind == "apiserver" and (without_tls or without_certificates):
            yield InventoryFault(
                (*path, "kind"), f"{_APISERVER_CANNOT_LOG_IN}; turn on TLS and `client-cert-auth` first"
            )
        if auth and kind not in _KINDS_NEEDING_NO_PREFIX and client.get("prefix") in (None, []):
            yield InventoryFault(
                path,
                'with `auth`, a client may use only the keys under its `prefix`; add one, or "" for all',
                key=True,
            )
        if client.get("reload") == STATIC_POD and not client.get("ready"):
            yield InventoryFault((*path, "reload"), _NEEDS_READY)
        yield from _destination(path, client)
    yield from _differing_hosts(mapping(data, "clients"))
    yield from _shared_directories(data)


def warnings(data: object) -> Iterator[InventoryFault]:
    """Find prefixes that allow more than they seem to."""
    for path, client in _clients(data):
        written_prefix = client.get("prefix")
        if written_prefix and client.get("kind") == "apiserver":
            yield InventoryFault(
                (*path, "prefix"),
                "an API server compacts, so it gets the role root: `prefix` has no effect",
                key=True,
            )
        prefixes = written_prefix if isinstance(written_prefix, list) else [written_prefix]
        for prefix in prefixes:
            if isinstance(prefix, str) and prefix and not prefix.endswith("/"):
                text = (
                    f"the prefix {prefix} also allows keys such as {prefix}-other/x; did you mean {prefix}/?"
                )
                yield InventoryFault((*path, "prefix"), text)


def _destination(path: Path, client: Mapping[str, object]) -> Iterator[InventoryFault]:
    directory = client.get("to")
    if client.get("hosts") and isinstance(directory, str):
        try:
            value_checks.check_own_path(directory)
        except ValueError as error:
            # That check was written for etcd's own directories, so reword its message.
            yield InventoryFault((*path, "to"), str(error).replace("only etcd uses", "only this client uses"))
    if not client.get("hosts") and client.get("group"):
        yield InventoryFault(
            (*path, "group"), "`group` needs `hosts`: on this computer, only you can read the files", key=True
        )


def _differing_hosts(clients: Mapping[str, object]) -> Iterator[InventoryFault]:
    """Find a host that is described in two ways. A client with `remove: true` counts, because its host is still visited."""
    first_descriptions: dict[str, object] = {}
    for client in clients:
        for name, host in mapping(mapping(clients, client), "hosts").items():
            if first_descriptions.setdefault(name, host) != host:
                text = f"another client describes the host {name} differently; write the same for both"
                yield InventoryFault(("clients", client, "hosts", name), text, key=True)


def _shared_directories(data: object) -> Iterator[InventoryFault]:
    directory_owners: dict[tuple[str, str], str | int] = {}
    for path, client in _clients(data):
        directory = client.get("to")
        if not isinstance(directory, str):
            continue
        _, client_name = path
        for name in mapping(client, "hosts") or [""]:  # "" is this computer
            first = directory_owners.setdefault((name, directory.rstrip("/")), client_name)
            if first != client_name:
                yield InventoryFault(
                    (*path, "to"), f"the client `{first}` has this directory too; expected one for each"
                )


def _clients(data: object) -> Iterator[tuple[Path, Mapping[str, object]]]:
    clients = staying(data, "clients")
    return ((("clients", name), mapping(clients, name)) for name in clients)
