"""Count the commands and observations that tasks send to a host. `make bench` measures their time.

A *command* is one script that runs over SSH. An *observation* is one look at the state of all hosts. The exact numbers are
asserted, so that an added round trip is noticed.
"""

import json
import sys
from pathlib import Path
from typing import NamedTuple

import pytest

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Lab
from tests.cluster import drive, saved_cluster

pytestmark = pytest.mark.cluster

COUNTING_PROGRAM = (sys.executable, "-m", "tests.cluster.count_round_trips")
"""Its first two arguments are the file for the counts, and the host whose commands it counts."""
COMMANDS = 16
"""The commands of a first deploy on one host, by purpose.

1 takes the lock, 2 handle the record of the last change, 1 looks for backups, 4 are the preflight, 1 checks whether
keys may be sent, 1 creates the user, 2 install the release, 1 writes the files, 1 writes the unit, and 2 start etcd.
"""
OBSERVATIONS = 4
"""One each for the plan, for the gate before the start, for the wait until all serve, and for the verification."""


class Counts(NamedTuple):
    commands: int
    """On one host."""
    observations: int
    """Not counting the first look, which only checks that the hosts belong to this cluster."""


# The comments say what each command is for.
DAILY = {
    "health": Counts(commands=1, observations=0),
    "status": Counts(commands=3, observations=1),  # record, log, certificates
    "deploy -y": Counts(commands=3, observations=1),  # lock, record, packages
    # Commands: lock, record 2, sudo, files. Observations: plan, first gate, 3 members, end.
    "rotate-certs --force -y": Counts(commands=5, observations=6),
}


def test_a_first_deploy_does_nothing_twice(lab3: Lab, tmp_path: Path) -> None:
    counts_file = tmp_path / "counted.json"
    first = lab3.nodes[0]
    since = execute(first, "date +@%s.%6N").strip()
    drive.must(lab3, str(counts_file), first.name, "deploy", "-y", program=COUNTING_PROGRAM)
    counts = json.loads(counts_file.read_text("utf-8"))
    assert len(counts["commands"]) == COMMANDS, counts["commands"]
    assert counts["commands"].count("write /etc/systemd/system/etcd.service") == 1
    assert counts["observations"] == OBSERVATIONS
    # systemd has reloaded its units only once.
    systemd_log = execute(first, 'journalctl -q -o cat --no-pager _PID=1 --since "$1"', since).splitlines()
    assert systemd_log.count("Reloading.") == 1, systemd_log
    drive.assert_converged(lab3)


@pytest.mark.preinstalled
def test_the_daily_tasks_ask_nothing_twice(lab3: Lab, tmp_path: Path) -> None:
    saved_cluster.restore(lab3)
    counts_file = tmp_path / "counted.json"
    for task, expected in DAILY.items():
        drive.must(lab3, str(counts_file), "n1", *task.split(), program=COUNTING_PROGRAM)
        counts = json.loads(counts_file.read_text("utf-8"))
        assert (len(counts["commands"]), counts["observations"]) == expected, (task, counts)
