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


def await_state(terminal, state):
    """Wait until the first line of the view has this state of the cluster."""
    until(lambda: state in terminal.text().partition("\n")[0], terminal.text, pause=0.1)


def without_node(line):
    """Return the event in a line for a pipe, without its time, and with NODE for the name of a node."""
    return re.sub(r"\bn\d\b", "NODE", line.partition(": ")[2])


def test_the_view_follows_a_host_that_goes_and_comes_and_gives_the_terminal_back(lab3, record_property):
    n1, _, n3 = lab3.nodes
    drive.deploy(lab3)
    drive.must(lab3, "backup")
    with screen(lab3.state) as terminal:
        # The screen with the terminal's settings on it. Both must be the same after the view has ended.
        before = terminal.run("stty -g")
        terminal.type("etcdctl-remote status --watch", "Enter")
        terminal.wait_for("0 min")  # the backup's age
        terminal.wait_for("364")  # the certificates' days
        await_state(terminal, "healthy")

        execute(n1, "systemd-run -q -u etcd-writer sh -c 'while etcdctl.sh put a 1; do sleep 0.1; done'")
        # The fourth column is WRITES/S.
        until(lambda: row(terminal, "n2")[3] not in ("0", "-"), terminal.text)

        faults.power_off(n3)
        powered_off_at = time.monotonic()
        terminal.wait_for("\nn3: ")  # its error, below the table
        record_property(
            SUMMARY_LINE,
            f"a host that lost its power is shown after {time.monotonic() - powered_off_at:.1f} s",
        )
        await_state(terminal, "degraded")
        faults.power_on(n3)
        await_state(terminal, "healthy")

        # Both `q` and Ctrl-C bring the earlier screen back.
        terminal.type("q")
        until(lambda: terminal.text().startswith(before), terminal.text)
        terminal.type("etcdctl-remote status --watch", "Enter")
        await_state(terminal, "healthy")
        terminal.type("C-c")
        until(lambda: terminal.text().startswith(before), terminal.text)
        assert terminal.run("stty -g") == before


def test_a_pipe_gets_each_change_beside_a_restart_with_auth_on(lab3):
    declared_clients.declare(lab3, auth=True)
    drive.deploy(lab3)
    process = drive.start(lab3, "status", "--watch")
    lines = [process.stdout.readline() for _ in range(2)]
    assert "healthy" in lines[1], lines

    # The canary is the task's own writer, which reports that no write was lost.
    declared_clients.run_with_canary(lab3, "restart", "-y")
    drive.stop_members(*lab3.nodes[1:])
    while "down" not in lines[-1] or "NODE" in without_node(lines[-1]):
        lines.append(process.stdout.readline())
        assert lines[-1], lines
    assert drive.interrupt(process).code == 0
    # The first line names the leader. The restart has changed the leader, so there are such lines for other nodes.
    leader_lines = [line for line in lines if without_node(line) == without_node(lines[0])]
    assert len({line.partition(": ")[2] for line in leader_lines}) > 1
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
        assert "exit 2" in terminal.run("etcdctl-remote overview; echo exit $?")
        assert "exit 0" in terminal.run(f"etcdctl-remote overview {live.inventory}; echo exit $?")

        with faults.frozen(dead.nodes[0]):
            terminal.type(
                "clear",
                "Enter",
                f"etcdctl-remote overview {dead.inventory} {live.inventory}; echo exit $?",
                "Enter",
            )
            terminal.wait_for("healthy")
            assert "unknown" not in terminal.text()
            terminal.wait_for("exit 3")  # a host is unreachable
        assert list(drive.lines_with(terminal.text(), str(dead.inventory), "unknown"))
