"""An inventory as flat keys and values, which the hosts store so that another operator's can be compared with it. Pure.

What differs from one computer to the next is left out. Any value that could be private is hashed.
"""

import hashlib
import re
from collections.abc import Iterable, Iterator
from dataclasses import asdict

from ...values.quantities import exact_size
from . import delivery_keys
from .durations import duration
from .model import ClientSpec, ClusterSpec, NodeSpec, ScheduleSpec

HASHED = "#"  # the prefix of a hashed value
RECIPIENT = "pki.shared.recipients."  # the prefix of the key for each operator's public key
ADDRESS = "addresses."  # the prefix of the key for each node's address
SCHEDULE = "backup.schedule"  # the key of the timer, and the prefix of those for its interval and limits
KEEP = "backup.keep"
ENCRYPT = "backup.encrypt."  # the prefix of the key for each reader of the backups
_PLAIN = re.compile(r"[0-9.]+[a-z]{0,2}|true|false")  # values that cannot be private, such as 30m


def summary(cluster: ClusterSpec) -> dict[str, str]:
    """Return entries such as `ports.client: 2379` and `nodes.n1: listed`. Keys without a value are left out."""
    cluster = cluster.without(cluster.leaving)
    shared = cluster.pki.shared
    recipients = shared.recipients if shared else ()
    node_names = [name for node in cluster.nodes for name in node.names]
    values = {
        "version": str(cluster.version),
        "user": cluster.user,
        "auth": "" if cluster.auth is None else str(cluster.auth).lower(),
        "pki.key": cluster.pki.key,
        "pki.names": _hashes(*cluster.pki.names, *node_names),
        **{f"tls.{name}": value for name, value in asdict(cluster.tls).items()},
        **{f"ports.{name}": str(value or "") for name, value in asdict(cluster.ports).items()},
        **{f"listen.{name}": _hashes(*value) for name, value in asdict(cluster.listen).items()},
        **{f"service.{name}": _hashes(*value) for name, value in cluster.service.items()},
        **{f"nodes.{node.name}": "listed" for node in cluster.nodes},
        **{
            address_key(node.name, written_address(node)): "listed"
            for node in cluster.nodes
            if written_address(node)
        },
        **{f"clients.{client.name}": _access(client) for client in cluster.clients},
        **{key: value for client in cluster.clients for key, value in _delivery(client).items()},
        **{recipient_key(recipient): "listed" for recipient in recipients},
        KEEP: " ".join(f"{rule}={count}" for rule, count in asdict(cluster.backup.keep).items()),
        **{encrypt_key(recipient): "listed" for recipient in cluster.backup.encrypt},
        **dict(_settings(cluster)),
        **_schedule(cluster),
    }
    return {key: value for key, value in values.items() if value}


def written_address(node: NodeSpec) -> str:
    """Return the address at which others reach a node; empty if its host reports it, because no inventory then outdates."""
    is_looked_up = node.interface or node.dns_name
    return node.advertise or ("" if is_looked_up else node.address or "")


def address_key(node: str, address: str) -> str:
    """Give each address of a node a key of its own. So the record keeps those that the node has left."""
    return f"{ADDRESS}{node}.{_hashes(address.lower())}"


def node_of_address(key: str) -> str:
    """Name the node of an `address_key`; empty for any other key."""
    return key.removeprefix(ADDRESS).rpartition(".")[0] if key.startswith(ADDRESS) else ""


def without_addresses(names: str, keys: Iterable[str]) -> str:
    """Drop those of the hashed `names` that have an `address_key`. `readdress` keeps a former address as a name."""
    addresses = {key.rpartition(".")[2] for key in keys if key.startswith(ADDRESS)}
    return " ".join(name for name in names.split() if name not in addresses)


def recipient_key(recipient: str) -> str:
    """Name a public key by its last characters, so that a person can find it."""
    return RECIPIENT + re.sub("[^A-Za-z0-9]", "_", _without_comment(recipient)[-12:])


def encrypt_key(recipient: str) -> str:
    return ENCRYPT + short_hash(_without_comment(recipient))


def _without_comment(recipient: str) -> str:
    """Return all of `age1…`, or the KEY of `ssh-ed25519 KEY COMMENT`."""
    return recipient.split()[:2][-1]


def _settings(cluster: ClusterSpec) -> Iterator[tuple[str, str]]:
    for name in {name for node in cluster.nodes for name in node.settings}:
        values = sorted({node.settings[name] for node in cluster.nodes if name in node.settings})
        are_plain = all(map(_PLAIN.fullmatch, values))
        yield f"settings.{name}", " ".join(values) if are_plain else _hashes(*values)


def _schedule(cluster: ClusterSpec) -> dict[str, str]:
    schedule = cluster.backup.schedule
    if not schedule:
        return {SCHEDULE: "" if schedule is None else "false"}
    return {SCHEDULE: "on"} | {
        f"{SCHEDULE}.{key}": str(value) for key, value in written_schedule(schedule).items()
    }


def written_schedule(schedule: ScheduleSpec) -> dict[str, str | int]:
    """Spell the values of a schedule as an inventory has them."""
    values = {
        "every": duration(schedule.every) if schedule.every else None,
        "keep": schedule.keep,
        "days": schedule.days,
        "max_size": exact_size(schedule.max_size) if schedule.max_size else None,
    }
    return {key: value for key, value in values.items() if value}


def _access(client: ClientSpec) -> str:
    """Hash the client's kind and each of its rights separately, so that a comparison shows added and removed rights."""
    # `readwrite` also counts as `read`, so that a change from `read` to `readwrite` only adds a right.
    rights = (f"{access} {prefix}" for prefix in client.prefixes for access in {"read", client.access})
    return _hashes(client.kind, *rights)


def _delivery(client: ClientSpec) -> dict[str, str]:
    values = {
        delivery_keys.HOSTS: delivery_keys.hosts_value(host.name for host in client.hosts),
        delivery_keys.TO: client.to if client.hosts else "",
        delivery_keys.COMMANDS: _hashes(repr((client.reload, client.ready))),
    }
    return {delivery_keys.key(client.name, field): value for field, value in values.items()}


def _hashes(*texts: str) -> str:
    return " ".join(sorted({HASHED + short_hash(text) for text in texts}))


def short_hash(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()[:8]
