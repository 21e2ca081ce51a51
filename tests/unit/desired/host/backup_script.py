"""Run the nodes' backup script, or only its functions, in real shells."""

import shutil
import subprocess
from collections.abc import Sequence
from datetime import UTC, datetime, timedelta

import pytest

from etcdctl_remote.desired.host import schedule
from etcdctl_remote.desired.host.schedule import Schedule
from tests.unit.desired.inventories import parse_inventory

CLUSTER = parse_inventory()
NOW = datetime(2026, 11, 21, 6, 0, 0, tzinfo=UTC)
CANDIDATE_SHELLS = (("dash",), ("bash", "--posix"), ("busybox", "sh"), ("mksh",))
SHELLS = [shell for shell in CANDIDATE_SHELLS if shutil.which(shell[0])]
IN_EVERY_SHELL = pytest.mark.parametrize("shell", SHELLS, ids=lambda shell: shell[0])


def whole_script(plan: Schedule) -> str:
    """Return n1's backup script."""
    script, _, _ = schedule.files(CLUSTER, plan, "n1")
    return script.data.decode()


def script_functions(
    nodes: Sequence[str] = ("n1",), keep: int = 3, days: int = 30, max_size: int = 1 << 40
) -> str:
    """Return the script without its last part, which queries etcd. Its functions are in templates/etcd-backup.sh.j2."""
    plan = Schedule(tuple(nodes), timedelta(hours=1), keep, days, max_size)
    head, separator, _ = whole_script(plan).partition("\nnow=$(date")
    assert separator
    return f"{head}\nnow={NOW.timestamp():.0f}\n"


def sh(shell: Sequence[str], script: str) -> list[str]:
    """Run a script, and return the lines of its standard output. Standard error is not captured."""
    process = subprocess.run([*shell, "-c", script], stdout=subprocess.PIPE, text=True, check=True)
    return process.stdout.splitlines()


STATUS_OUTPUT = """"ClusterID" : 16512874659652467634
"MemberID" : {id}
"Revision" : 1
"Version" : "3.6.14"
"DBSize" : 20480
"Leader" : {leader}
"IsLearner" : {learner}
"RaftIndex" : {index}
"RaftTerm" : 2
"RaftAppliedIndex" : {applied}
"Errors" : []
"Endpoint" : "https://10.0.0.11:2379"

"""
"""The output of etcdctl 3.4 to 3.7 with `-w fields`. The IDs are too large for a shell's arithmetic."""
