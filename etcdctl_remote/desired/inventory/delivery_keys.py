"""The keys of the hosts' record that say where each client gets its files, and how it is reloaded. Pure.

Only `deploy` and the rebuilds set them. Other tasks follow them in place of an inventory that may be older or newer.
"""

from collections.abc import Iterable

SECTION = "delivery"
HOSTS = "hosts"
TO = "to"
COMMANDS = "reload"  # stands for `ready` too
NO_HOSTS = "[]"


def key(client: str, field: str) -> str:
    return f"{SECTION}.{client}.{field}"


def split(recorded_key: str) -> tuple[str, str]:
    """Return the client and the field of a `key`; two empty words for a key of another section."""
    section, _, rest = recorded_key.partition(".")
    client, _, field = rest.rpartition(".")
    return (client, field) if section == SECTION else ("", "")


def hosts_value(names: Iterable[str]) -> str:
    return " ".join(sorted(names)) or NO_HOSTS


def host_names(value: str) -> set[str]:
    """Read a `hosts_value`."""
    return set(value.split()) - {NO_HOSTS}
