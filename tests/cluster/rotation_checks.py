"""Check the result of a rotation: the served certificates, the clients' writes, and the old CA's clients."""

from collections.abc import Mapping
from pathlib import Path

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Lab
from tests.lab.writer import WriteLog

from . import clients, drive


def served_serials(lab: Lab) -> dict[str, int]:
    """Return the serial of the certificate that each port serves to a new connection."""
    return {
        f"{node.name}:{port}": drive.served_certificate(node, port).serial_number
        for node in lab.nodes
        for port in (2379, 2380)
    }


def assert_no_request_repeated(lab: Lab, logs: Mapping[str, WriteLog]) -> None:
    """Assert that every request succeeded at its first attempt, and that no kept connection was replaced."""
    for mode, log in logs.items():
        assert (log.failed, log.retried) == ([], []), mode
        assert len(log.acked) > 30, mode
    assert logs["fresh"].connections == len(logs["fresh"].acked)
    assert logs["kept"].connections == len(lab.nodes)
    assert clients.lost_writes(lab, logs) == []


def assert_no_write_lost(lab: Lab, logs: Mapping[str, WriteLog], starts: Mapping[str, int]) -> None:
    """Assert that no request failed after its retries, no write is lost, and each member has restarted twice."""
    for mode, log in logs.items():
        assert log.failed == [], mode
        assert len(log.acked) > 100, mode
    restarts = {name: count - starts[name] for name, count in drive.start_counts(lab).items()}
    assert restarts == dict.fromkeys(starts, 2), "two restarts in all"
    assert clients.lost_writes(lab, logs) == []
    drive.assert_converged(lab)


def assert_only_new_ca_trusted(lab: Lab, folder: Path, old: Path) -> None:
    """Assert that all members accept the new CA's client and refuse the old CA's."""
    for client in (folder, old):
        clients.give_ca_bundle(lab, client)
    assert all(clients.acceptance_by_member(lab, folder).values())
    assert not any(clients.acceptance_by_member(lab, old).values())


def replace_ca_under_load(lab: Lab, folder: Path, old: Path) -> str:
    """Replace the CA while clients write.

    Each member must restart twice, a client with the bundle must never fail, and the old CA's client must be accepted
    until the last phase.
    """
    clients.equip(lab, folder)
    clients.equip(lab, old)
    starts = drive.start_counts(lab)

    with clients.writing(lab, folder, retry=True, wait=0.2) as logs:
        drive.must(lab, "rotate-certs", "--ca", "--pause-before-leaves", "-y")
        for client in (folder, old):
            clients.give_ca_bundle(lab, client)

        drive.must(lab, "rotate-certs", "--ca", "--pause-before-drop", "-y")
        assert all(clients.acceptance_by_member(lab, old).values()), (
            "the old CA's client is welcome until the last state"
        )

        clients.equip(lab, folder)
        move_leader(lab)
        drive.must(lab, "rotate-certs", "--ca", "-y")

    assert_no_write_lost(lab, logs, starts)
    assert_only_new_ca_trusted(lab, folder, old)
    return clients.summary(logs)


def move_leader(lab: Lab) -> None:
    """Transfer the leadership to another member."""
    status = drive.document(lab, "status")
    other = next(member["id"] for member in status["members"] if member["node"] != status["leader"])
    execute(lab.node(status["leader"]), 'etcdctl.sh move-leader "$1"', other)
