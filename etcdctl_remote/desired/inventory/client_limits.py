"""A client's `prefix` and `access` limit nothing while etcd's auth is off, so the inventory must say if that is meant."""

from __future__ import annotations

from ...values.codes import Coded
from .model import ClusterSpec

CHOOSE_AUTH = (
    "add `auth: true` to the inventory, or `auth: false` while running applications do not use their new files yet; "
    "then run `deploy`"
)


def unenforced_limits(cluster: ClusterSpec) -> Coded | None:
    """Say which clients are not limited as written if auth is off. None if there are none, or the inventory has `auth`."""
    names = ", ".join(client.name for client in cluster.clients if client.is_limited)
    if cluster.auth is not None or not names:
        return None
    return Coded(
        "limits-need-auth",
        f"{names} can read and write all keys, because `prefix` and `access` have no effect without etcd's auth",
    )
