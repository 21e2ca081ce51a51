"""Keys as Patroni writes them."""

import json

from etcdctl_remote.observed.clients import patroni
from etcdctl_remote.observed.data.keys import KeyValue

PREFIX = b"/service/sql/"


def member(role="replica", timeline=2, wal=100, **fields):
    """Return the value of a member's key. `wal` is its position in PostgreSQL's log."""
    return {"conn_url": "postgres://db", "role": role, "timeline": timeline, "xlog_location": wal, **fields}


def keys(members, prefix=PREFIX, **named):
    """Return the keys of one Patroni cluster. `named` adds keys, such as `leader`, or replaces the defaults."""
    values = {"config": {"ttl": 30}, "initialize": "7", **named}
    values |= {f"members/{name}": member_data for name, member_data in members.items()}
    return [
        KeyValue(
            prefix + name.encode(),
            (value if isinstance(value, str) else json.dumps(value)).encode(),
            leased=name.startswith(("leader", "members/")),
        )
        for name, value in values.items()
    ]


def scopes(members, **named):
    return patroni.scopes(keys(members, **named))
