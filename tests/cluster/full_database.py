"""Fill a database to its quota."""

from . import database_load
from .database_load import GatewayClient

QUOTA = 40
"""Megabytes."""


def overfill(gateway: GatewayClient, prefix: str, megabytes: int) -> None:
    """Rewrite this many megabytes of keys until etcd reports that the database is full."""
    for _ in range(2 * QUOTA):
        try:
            database_load.fill(gateway, megabytes, prefix)
        except AssertionError as refusal:
            if "database space exceeded" in str(refusal):  # etcd's words
                return
            raise
    raise AssertionError("it takes more than its quota")
