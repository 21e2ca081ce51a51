"""Two of three hosts are lost for good, and the cluster is recovered from the survivor."""

from pathlib import Path

import pytest

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Lab, each
from tests import exit_codes
from tests.cluster import clients, drive, invariants
from tests.lab import faults

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

LIST_LOGGED_WRITES = "grep -aoh 'fresh/[0-9]*' /var/lib/etcd/member/wal/*.wal | sort -u | cut -d/ -f2"
"""Lists the numbers of the writes in a member's log, by searching its raw bytes."""


def test_recover_keeps_every_write_in_the_survivors_log(lab3: Lab, tmp_path: Path) -> None:
    drive.deploy(lab3)
    survivor, *others = lab3.nodes

    # While the cluster has a quorum, `recover` refuses, and advises to replace a lost member.
    refused = drive.ends(lab3, exit_codes.REFUSED, "recover", "--confirm", lab3.name)
    assert "replace-node --name NODE" in refused.commands

    # Lose two hosts while clients write. The writer "fresh" puts the keys fresh/N, with a new N each time.
    clients.equip(lab3, tmp_path)
    with clients.writing(lab3, tmp_path, pause=0.0) as logs:
        each(others, faults.kill)
        each(others, lambda node: execute(node, drive.MAKE_BLANK))
    logged = set(map(int, execute(survivor, LIST_LOGGED_WRITES).split()))
    acknowledged = {number for number, _ in logs["fresh"].acked}
    assert acknowledged & logged  # there is something to recover

    # `deploy` refuses, and names the task that helps.
    assert "recover" in drive.ends(lab3, exit_codes.REFUSED, "deploy", "-y", codes="no-quorum").commands
    drive.must(lab3, "recover", "--confirm", lab3.name)
    recovered = execute(others[0], "etcdctl.sh get --prefix fresh/ --keys-only | grep . | cut -d/ -f2")
    assert set(map(int, recovered.split())) >= logged
    invariants.assert_consistent(lab3.nodes)
    drive.assert_converged(lab3)
