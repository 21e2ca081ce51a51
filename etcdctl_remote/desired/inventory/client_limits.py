"""A client's `prefix` and `access` limit nothing while etcd's auth is off, so the inventory must say if that is meant."""

from ...values.finding import Finding
from ...values.fix import by_hand, run
from .model import ClusterSpec


def unenforced_limits(cluster: ClusterSpec) -> Finding | None:
    """Say which clients are not limited as written if auth is off. None if there are none, or the inventory has `auth`."""
    names = ", ".join(client.name for client in cluster.clients if client.is_limited)
    if cluster.auth is not None or not names:
        return None
    problem = f"{names} can read and write all keys, because `prefix` and `access` have no effect without etcd's auth"
    choice = "add `auth: true` to the inventory, or `auth: false` while running applications do not use their new files yet"
    return Finding("limits-need-auth", problem, by_hand(choice).then(run("deploy")))
