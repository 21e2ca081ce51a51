"""Cron runs in a folder that nobody pulls, while a colleague deploys. The simulator has the same for every key."""

import json
from dataclasses import replace

import pytest
import yaml

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.pki import reading
from etcdctl_remote.pki.inspect import read_leaf
from tests import exit_codes
from tests.cluster import compatibility, drive, folders
from tests.cluster.aged_certificates import age_certificates
from tests.cluster.folders import assert_refused, run_with_confirm
from tests.cluster.matrix_tasks import add_second_address, second_address
from tests.lab import faults

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

KEEP_ONE = {"last": 1, "daily": 0, "weekly": 0, "monthly": 0}


def edit(lab, **sections):
    lab.inventory.write_text(yaml.safe_dump(yaml.safe_load(lab.inventory.read_text()) | sections))


def nodes(lab, *names):
    return {name: lab.node(name).address for name in names}


def mail(lab):
    done = drive.run(lab, "maintain", "-y", "-o", "json")
    codes = {finding["code"] for finding in done.json()["findings"]}
    assert done.code == (exit_codes.FAILED if codes else 0), done
    print(json.dumps(done.json(), indent=1))  # shown if the test fails
    return codes


def served(lab, *names):
    pems = {name: execute(lab.node(name), f"cat {drive.PKI}/server.crt") for name in names}
    return {name: read_leaf(pem.encode()) for name, pem in pems.items()}


def assert_renewed_as_they_were(before, after):
    assert all(after[name].not_after > leaf.not_after for name, leaf in before.items())
    assert all(
        (after[name].names, after[name].key_type) == (leaf.names, leaf.key_type)
        for name, leaf in before.items()
    )


def test_cron_applies_neither_an_older_nor_a_newer_inventory(lab_factory, tmp_path):
    lab = lab_factory(nodes=4)
    first = ("n1", "n2", "n3")
    recipient = folders.new_identity(tmp_path)
    shared = {
        "at": str(tmp_path / "shared"),
        "recipients": [recipient],
        "identity": str(tmp_path / "identity"),
    }
    backup = {"to": [str(tmp_path / "backups")], "keep": KEEP_ONE}
    edit(lab, nodes=nodes(lab, *first), pki={"shared": shared}, backup=backup)
    drive.deploy(lab)
    cron = folders.copy(lab, tmp_path / "cron", "*.jsonl")
    assert mail(cron) == set()

    # A colleague deploys a name, and cron's inventory gets an address and a key type that are not deployed.
    edit(lab, pki={"shared": shared, "names": ["etcd.example"]})
    drive.deploy(lab)
    age_certificates(lab)
    add_second_address(lab)
    edit(
        cron,
        nodes=nodes(lab, *first) | {"n3": second_address(lab)},
        pki={"shared": shared, "key": "rsa-2048"},
    )
    before = served(lab, *first)
    assert assert_refused(cron, "refused", "rotate-certs", "-y")["host_codes"] == {"n3": "members-differ"}
    assert mail(cron) == set()
    assert_renewed_as_they_were(before, served(lab, *first))
    drive.must(lab, "plan")
    edit(cron, nodes=nodes(lab, *first), pki={"shared": shared})
    assert_refused(cron, "locks-out", "rotate-certs", "-y")

    # The colleague keeps more backups, and encrypts them.
    edit(lab, backup=backup | {"keep": {"last": 100}, "encrypt": [recipient]})
    drive.deploy(lab)
    drive.must(lab, "backup")
    stored = drive.folder(tmp_path / "backups")
    edit(cron, backup=backup | {"to": [*backup["to"], "more"]})  # an empty location makes one due
    assert mail(cron) == {"inventory-outdated", "backup-late"}
    assert_refused(cron, "inventory-outdated", "backup.prune", "-y")
    assert_refused(cron, "exposes-backup", "backup")
    assert drive.folder(tmp_path / "backups") == stored
    edit(cron, backup=yaml.safe_load(lab.inventory.read_text())["backup"])

    # The colleague replaces n3 by n4 while it is off, and then it boots.
    faults.power_off(lab.node("n3"))
    marked = {"n3": {"address": lab.node("n3").address, "remove": True}}
    edit(lab, nodes=nodes(lab, "n1", "n2", "n4") | marked)
    run_with_confirm(lab, "deploy")
    age_certificates(lab)
    faults.power_on(lab.node("n3"))
    before, left = served(lab, "n1", "n2"), served(lab, "n3", "n4")
    assert "renewal-left" in mail(cron)
    assert_renewed_as_they_were(before, served(lab, "n1", "n2"))
    assert served(lab, "n3", "n4") == left
    assert reading.load(cron.state / "certs" / lab.name, None).nodes == {"n1", "n2", "n4"}
    drive.deploy(lab)
    drive.assert_converged(replace(lab, nodes=tuple(node for node in lab.nodes if node.name != "n3")))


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
