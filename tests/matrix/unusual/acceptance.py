"""What the tasks must do on a cluster that is set up in an unusual way, and works."""

from etcdctl_remote.features.lab.hosts import execute
from tests.cluster import adopting, attached, drive
from tests.lab.fixture_types import NEWEST
from tests.matrix.mistakes import oracle

from .changes import behind_nat

BY_SYSTEMD = 'timeout 60 systemctl "$1" etcd || { journalctl -u etcd -o cat | tail -n 12 >&2; exit 1; }'


def assert_accepted(cluster, change, *, version=NEWEST, style="variables"):
    """Apply `change` to every member's usual setup, and assert that the tasks pass."""
    attach_working(cluster, change, version=version, style=style)
    assert_tasks_pass(cluster)


def attach_working(cluster, change, *, version=NEWEST, style="variables"):
    """Create the cluster, prove with a restart by systemd that the set-up works, and attach it."""
    cluster.create(version, style, {name: change(setup) for name, setup in cluster.working.items()})
    for verb in ("start", "restart"):
        execute(cluster.lab.node("n2"), BY_SYSTEMD, verb)
        cluster.await_working()
    oracle.write_key(cluster)
    cluster.has_key = True
    print(adopting.attach(cluster.lab))


def attach_behind_nat(cluster):
    """The inventory has the hosts' own addresses, and not the names by which the members know each other."""
    attach_working(cluster, lambda setup: behind_nat(setup, cluster))
    adopting.edit(cluster.lab, nodes={node.name: node.address for node in cluster.lab.nodes})


def main_processes(lab):
    return [execute(node, "systemctl show -P MainPID etcd") for node in lab.nodes]


def assert_tasks_pass(cluster):
    """Run all tasks before any is judged, so that a failure shows them all."""
    before = main_processes(cluster.lab)
    commands = ("status -o json", "check", "restart -y", "backup")
    runs = {command: drive.run(cluster.lab, *command.split()) for command in commands}
    for command, done in runs.items():
        print(f"$ {command}\n{done}")
    assert {command: done.code for command, done in runs.items()} == dict.fromkeys(commands, 0)
    status = runs["status -o json"].json()
    assert (status["state"], status["advice"]) == ("healthy", [])
    assert not any(old == new for old, new in zip(before, main_processes(cluster.lab), strict=True))
    assert oracle.ask(cluster, seconds=5).unusable == {}


def assert_restart_refused(cluster, *values):
    """A dry run and a real one refuse, name all these values, and stop no member."""
    before = main_processes(cluster.lab)
    for flag in ("--dry-run", "-y"):
        refusal = attached.refused(cluster.lab, f"restart {flag}").out
        assert [value for value in values if value not in refusal] == []
    assert main_processes(cluster.lab) == before
