"""Fill a database to its quota, and make it accept writes again."""

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Lab
from tests import exit_codes

from . import database_load, drive
from .database_load import GatewayClient

QUOTA = 40
"""Megabytes."""


def resolve_both_causes(lab: Lab, gateway: GatewayClient) -> None:
    """Resolve a NOSPACE alarm twice: once caused by old revisions, and once by too many keys."""
    resolve_old_revisions(lab, gateway)
    resolve_too_many_keys(lab, gateway)


def resolve_old_revisions(lab: Lab, gateway: GatewayClient) -> None:
    """Fill the database by rewriting one megabyte. `alarms.resolve` alone must then free the space."""
    overfill(gateway, prefix="again", megabytes=1)
    assert {alarm["alarm"] for alarm in drive.document(lab, "alarms")["alarms"]} == {"NOSPACE"}
    status = drive.document(lab, "status")
    assert status["state"] == "degraded"
    assert "alarm" in status["advice_codes"]

    drive.must(lab, "alarms.resolve", "-y")

    # Writes work again, and the task has left no key of its own.
    database_load.fill(gateway, megabytes=1, prefix="again")
    assert drive.document(lab, "alarms")["alarms"] == []
    assert execute(lab.nodes[0], "etcdctl.sh get etcdctl-remote --prefix --keys-only").strip() == ""


def resolve_too_many_keys(lab: Lab, gateway: GatewayClient) -> None:
    """Fill the database with live keys. `alarms.resolve` must fail until some are deleted."""
    prefixes = ("more", "and more", "and still more")
    for prefix in prefixes:  # each round leaves less to reclaim
        overfill(gateway, prefix, QUOTA)
        done = drive.run(lab, "alarms.resolve", "-y")
        if done.code:
            break
    assert done.code == exit_codes.FAILED, done
    assert "quota-backend-bytes" in done.err, done

    for prefix in ("fill", "again", *prefixes):
        database_load.delete(gateway, prefix)
    drive.must(lab, "alarms.resolve", "-y")
    drive.put(lab.nodes[1], "after", "all")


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
