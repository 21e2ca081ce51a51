"""Access ends when the operator says so. A real etcdctl tries it, with the files that the client was given."""

import pytest

from tests.cluster import declared_clients as clients
from tests.cluster import drive
from tests.cluster.folders import assert_refused, run_with_confirm

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

APP = {"hosts": ["n1"], "reload": "true"}


def can_write(lab, key="/app/a"):
    return clients.ask(lab, lab.nodes[0], "app", "--command-timeout=3s", "put", key, "1") == "OK"


def test_a_deleted_client_loses_its_access_without_auth(lab_factory):
    lab = lab_factory(nodes=1)
    clients.declare(lab, app=APP)
    drive.deploy(lab)
    clients.declare(lab)
    assert_refused(lab, "locks-out", "deploy", "--confirm", lab.name)
    assert can_write(lab)

    run_with_confirm(lab, "deploy", "--allow", "locks-out")
    assert not can_write(lab)
    drive.assert_converged(lab)
