"""Read member ids and advice from `status`, and wait for a member to change."""

import time
from collections.abc import Callable

from etcdctl_remote.features.lab.model import Lab
from tests.cluster import drive

DATA = "/var/lib/etcd"


def member_ids(lab: Lab) -> dict[str | None, str]:
    return {row["node"]: row["id"] for row in drive.document(lab, "status")["members"]}


def status_advice(lab: Lab) -> str:
    return "\n".join(drive.document(lab, "status")["advice"])


def wait_until(condition: Callable[[], bool]) -> None:
    deadline = time.monotonic() + 90
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(1)
