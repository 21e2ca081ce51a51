"""An unfinished restore and missing certificates block each other, and the advice leads out of that."""

import re

import pytest

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Lab
from tests import exit_codes
from tests.cluster import drive, saved_cluster

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]


def test_advice_resolves_an_unfinished_restore_with_missing_certificates(lab3: Lab) -> None:
    saved_cluster.restore(lab3)
    drive.put(lab3.nodes[0], "before", "kept")
    # Each host loses its certificates, and gets the record of a restore that has begun and not finished.
    break_host = (
        "systemctl stop etcd; rm -r /etc/etcd/pki; echo 20261121T050000 restore >/etc/etcd/before-restore"
    )
    for node in lab3.nodes:
        execute(node, break_host)

    # `start` refuses and asks for `deploy`. `deploy` refuses too, and prints the way out.
    assert "deploy" in drive.ends(lab3, exit_codes.REFUSED, "start", "-y").commands
    refused = drive.ends(lab3, exit_codes.REFUSED, "deploy", "-y", codes="restore-unfinished")
    (command,) = re.findall(r"`sudo (mv [^`]+)`", refused.err)

    # Move the record aside with the printed command. Then `deploy` works.
    for node in lab3.nodes:
        execute(node, command)
    drive.deploy(lab3)
    assert {drive.get(node, "before") for node in lab3.nodes} == {"kept"}
    for node in lab3.nodes:
        execute(node, "rm /etc/etcd/before-restore.aside")
