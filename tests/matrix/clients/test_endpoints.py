"""A client that reads its endpoints from our files has a working one at every moment, or the plan says otherwise."""

import pytest

from etcdctl_remote.features.lab.hosts import execute
from tests import exit_codes
from tests.cluster import declared_clients as clients
from tests.cluster import drive

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]


def test_the_last_old_endpoint_stays_until_the_client_is_reloaded(lab3):
    host = lab3.node("n1")
    clients.declare(lab3, app={"hosts": ["n1"]})
    drive.deploy(lab3)
    drive.edit(lab3, ports="{client: 2479}")
    # The new port changes every endpoint, and the client has no `reload` to learn that.
    assert "deploy" in drive.ends(lab3, exit_codes.REFUSED, "upgrade", "--to", "3.7.5", "-n").commands
    drive.ends(lab3, exit_codes.REFUSED, "deploy", "-y", codes="locks-out")

    # Now it has a `reload`, which fails until the file exists. A second run gets no further than the first.
    clients.declare(lab3, app={"hosts": ["n1"], "reload": "test -e /run/may-reload"})
    for _ in range(2):
        assert list(drive.ends(lab3, exit_codes.FAILED, "deploy", "-y").hosts) == ["app@n1"]
        # One member still has the old port, because the client's reload has failed.
        assert sum(bool(execute(node, "ss -Hltn sport = :2379")) for node in lab3.nodes) == 1

    execute(host, "touch /run/may-reload")
    drive.must(lab3, "deploy", "-y")
    execute(host, "rm /run/may-reload")
    assert clients.read(lab3, host, "app", "endpoints").count(":2479") == 3


def test_a_restore_warns_only_if_no_endpoint_stays(lab3):
    drive.list_only_nodes(lab3, "n1")
    drive.deploy(lab3)
    drive.must(lab3, "backup")

    def warns():
        """Whether the plan of a restore advises pausing Patroni, because its endpoints go away."""
        return "patronictl pause" in str(drive.document(lab3, "restore", "--from", "latest", "-n")["dangers"])

    assert not warns()
    drive.stop_members(lab3.node("n1"))
    assert not warns()

    # The port changes.
    drive.edit(lab3, ports="{client: 2479}")
    assert warns()
    assert "patronictl pause" in str(drive.document(lab3, "deploy", "-n")["notes"])

    # The host changes.
    drive.edit(lab3, ports="{}")
    drive.list_only_nodes(lab3, "n2")
    assert warns()
