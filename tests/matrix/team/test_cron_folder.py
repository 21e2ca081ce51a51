"""A renewal by release 0.8.0 from an outdated folder has dropped a member from the certificate store."""

from dataclasses import replace

import pytest

from etcdctl_remote.pki import reading
from tests.cluster import compatibility, drive
from tests.cluster.folders import run_with_confirm

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]


@pytest.mark.parametrize("former", ["0.8.0"], indirect=True)
def test_deploy_mends_a_store_from_which_an_old_release_has_dropped_a_member(lab3, former):
    program = compatibility.program(former)
    drive.must(lab3, "deploy", "-y", program=program)
    inventory = lab3.inventory.read_text()
    drive.list_only_nodes(lab3, "n1", "n2")
    drive.must(lab3, "rotate-certs", "--force", "-y", program=program)
    assert reading.load(lab3.state / "certs" / lab3.name, None).nodes == {"n1", "n2"}

    lab3.inventory.write_text(inventory)
    drive.edit_node(lab3, "n1", f"{{address: {lab3.node('n1').address}, remove: true}}")
    staying = replace(lab3, nodes=lab3.nodes[1:])
    pids = drive.pids(staying)
    run_with_confirm(lab3, "deploy")
    assert reading.load(lab3.state / "certs" / lab3.name, None).nodes == {"n2", "n3"}
    drive.must(lab3, "plan")
    drive.must(lab3, "certs", "--fail-within", "30d")
    assert drive.pids(staying) == pids
