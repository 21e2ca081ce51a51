"""`status --watch` and `overview` on real nodes, in a real terminal."""

import re
import shutil
import time
from pathlib import Path

import pytest

from etcdctl_remote.features.lab.hosts import execute
from tests.cluster import declared_clients, drive
from tests.cluster.screen import screen
from tests.lab import faults
from tests.reporting import SUMMARY_LINE
from tests.waiting import until

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]


def row(terminal, node):
    """Return the words of a node's row in the table on the screen."""
    return next(line.split() for line in terminal.text().splitlines() if line.startswith(f"{node} "))


def test_the_view_follows_a_host_that_goes_and_comes_and_gives_the_terminal_back(lab3, record_property):
    n1, _, n3 = lab3.nodes
    drive.deploy(lab3)
    drive.must(lab3, "backup")
    with screen(lab3.state) as terminal:
        # The screen with the terminal's settings on it. Both must be the same after the view has ended.
        before = terminal.run("stty -g")
        terminal.type("etcdctl-remote status --watch", "Enter")
        terminal.wait_for("last backup: 0 min ago")
        terminal.wait_for("certificates: 364 days left")
        assert "is healthy" in terminal.text()

        execute(n1, "systemd-run -q -u etcd-writer sh -c 'while etcdctl.sh put a 1; do sleep 0.1; done'")
        # The fourth column is WRITES/S.
        until(lambda: row(terminal, "n2")[3] not in ("0", "-"), terminal.text)

        faults.power_off(n3)
        powered_off_at = time.monotonic()
        terminal.wait_for("n3 cannot be seen")
        record_property(
            SUMMARY_LINE,
            f"a host that lost its power is shown after {time.monotonic() - powered_off_at:.1f} s",
        )
        terminal.wait_for("is degraded;")
        faults.power_on(n3)
        terminal.wait_for("n3 is back")
        terminal.wait_for(f"{lab3.name} is healthy")

        # Both `q` and Ctrl-C bring the earlier screen back.
        terminal.type("q")
        until(lambda: terminal.text().startswith(before), terminal.text)
        terminal.type("etcdctl-remote status --watch", "Enter")
        terminal.wait_for("q quits")
        terminal.type("C-c")
        until(lambda: terminal.text().startswith(before), terminal.text)
        assert terminal.run("stty -g") == before


def test_a_pipe_gets_each_change_beside_a_restart_with_auth_on(lab3):
    declared_clients.declare(lab3, auth=True)
    drive.deploy(lab3)
    process = drive.start(lab3, "status", "--watch")
    lines = [process.stdout.readline() for _ in range(2)]
    assert lines[1].endswith("the cluster is healthy\n"), lines

    # The canary is the task's own writer, which reports that no write was lost.
    declared_clients.assert_canary_ran(drive.must(lab3, "restart", "-y"))
    for node in lab3.nodes[1:]:
        execute(node, "systemctl stop etcd")
    while not lines[-1].endswith("the cluster is down\n"):
        lines.append(process.stdout.readline())
        assert lines[-1], lines
    assert drive.interrupt(process).code == 0
    # The third word of such a line is the leader's name. The restart has changed the leader.
    assert len({line.split()[2] for line in lines if "is the leader" in line}) > 1
    # Every line begins with the time and the cluster's name.
    assert [line for line in lines if not re.match(rf"[-0-9T:]{{19}}Z {lab3.name}: ", line)] == []


def test_overview_shows_a_live_cluster_before_a_dead_one_has_timed_out(lab_factory, tmp_path):
    live = lab_factory(nodes=1)
    dead = lab_factory(nodes=1)
    for lab in (live, dead):
        drive.deploy(lab)
    # Neither the repository's unedited example nor other YAML counts as an inventory.
    shutil.copy(Path(drive.ROOT, "inventory.yaml"), tmp_path)
    (tmp_path / "other.yaml").write_text("a: 1")
    with screen(tmp_path, columns=200) as terminal:
        assert "there is no inventory in this folder" in terminal.run("etcdctl-remote overview")
        assert "exit 0" in terminal.run(f"etcdctl-remote overview {live.inventory}; echo exit $?")

        with faults.frozen(dead.nodes[0]):
            terminal.type(
                "clear",
                "Enter",
                f"etcdctl-remote overview {dead.inventory} {live.inventory}; echo exit $?",
                "Enter",
            )
            terminal.wait_for("healthy   1 of 1")
            assert "unknown" not in terminal.text()
            terminal.wait_for("exit 3")  # a host is unreachable
        assert f"{dead.inventory}  unknown" in terminal.text()
