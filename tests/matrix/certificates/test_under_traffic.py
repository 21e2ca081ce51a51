"""Certificates are renewed and the CAs replaced while applications write.

A *leaf* is a node's certificate, as opposed to a CA's.
"""

from pathlib import Path

import pytest

from etcdctl_remote.features.lab.model import Lab
from tests.cluster import clients, drive, invariants
from tests.cluster.rotation_checks import replace_ca_under_load, served_serials

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]


def test_leaves_and_cas_are_replaced_while_applications_write(lab3: Lab, tmp_path: Path) -> None:
    drive.deploy(lab3)
    renew_leaves(lab3, tmp_path / "leaves")
    # "ca" and "old" are folders for the clients' certificates. The clients are patient, because other tests load the
    # machine.
    replace_ca_under_load(lab3, tmp_path / "ca", tmp_path / "old", wait=1.0)


def renew_leaves(lab: Lab, folder: Path) -> None:
    """Every port shows a new certificate, and no member restarts."""
    clients.equip(lab, folder)
    pids = drive.pids(lab)
    old_serials = served_serials(lab)
    with clients.writing_patiently(lab, folder) as writes:
        drive.must(lab, "rotate-certs", "--force", "-y")
    invariants.assert_nothing_lost(lab, writes)
    assert drive.pids(lab) == pids
    assert not set(served_serials(lab).values()) & set(old_serials.values())
    drive.assert_converged(lab)
