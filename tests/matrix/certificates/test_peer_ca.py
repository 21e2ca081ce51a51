"""Replace only the peer CA, roll that back, and try a store from before the replacement.

The *store* is the folder of certificates on this computer. Whether the old CA is trusted shows in the members' answers to
n2's former peer certificate.
"""

from pathlib import Path

import pytest

from etcdctl_remote.features.lab.model import Lab
from etcdctl_remote.pki.generation import State
from tests import exit_codes
from tests.cluster import authorities, drive, saved_cluster
from tests.cluster.rotation_killed import rotation_phase

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

Files = tuple[Path, Path]
"""A certificate and its key."""


def test_peer_ca_is_replaced_alone_and_can_be_rolled_back(
    lab3: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("BACKUP_PHRASE", "a secret of the test")
    saved_cluster.restore(lab3)
    drive.put(lab3.nodes[0], "before", "1")
    older = tmp_path / "older.age"
    former_files = authorities.copy_peer_credentials(lab3, lab3.nodes[1], tmp_path / "old")
    drive.must(lab3, "certs.backup", "--out", str(older), "--passphrase", "env:BACKUP_PHRASE")

    authorities.replace_ca(lab3, "peer")
    assert peer_statuses(lab3, former_files) == {0}  # 0 means that the connection failed

    check_older_store_is_refused(lab3, older)
    roll_back(lab3, former_files)
    for node in lab3.nodes:
        assert drive.get(node, "before") == "1"


def peer_statuses(lab: Lab, former_files: Files) -> set[int]:
    """Return the members' HTTP statuses for n2's former peer certificate, presented from n2."""
    return {authorities.peer_status_from(lab, lab.nodes[1], member, former_files) for member in lab.nodes}


def check_older_store_is_refused(lab: Lab, backup: Path) -> None:
    """A store from before the replacement is refused, because members would reject each other with its certificates."""
    certs = lab.state / "certs"
    (certs / lab.name).rename(certs / "newer")
    drive.must(lab, "certs.restore", "--from", str(backup), "--passphrase", "env:BACKUP_PHRASE")
    with drive.assert_untouched(lab, but="/var/lib/etcd"):
        for words in (("deploy", "-y"), ("rotate-certs", "--force", "-y"), ("rotate-certs", "--ca", "-y")):
            drive.ends(lab, exit_codes.REFUSED, *words, codes="store-outdated")
    (certs / lab.name).rename(certs / "older")
    (certs / "newer").rename(certs / lab.name)
    drive.assert_converged(lab)


def roll_back(lab: Lab, former_files: Files) -> None:
    """Undo the last phase of the replacement, which removed the old CA. That is a danger, and each member restarts once."""
    starts = drive.start_counts(lab)
    drive.ends(lab, exit_codes.REFUSED, "rotate-certs", "--back", "-y", codes="lets-in")
    assert peer_statuses(lab, former_files) == {0}

    drive.must(lab, "rotate-certs", "--back", "--confirm", lab.name, "--allow", "lets-in")
    assert authorities.restart_counts(lab, starts) == {1}
    assert peer_statuses(lab, former_files) == {200}
    drive.must(lab, "health")
    drive.assert_converged(lab)
    assert rotation_phase(lab) is State.NEW_LEAVES
