"""Run the etcdctl line that a task printed for an application, and see which members accept it."""

import shlex
import subprocess
from pathlib import Path

from etcdctl_remote.features.lab.model import Lab, LabNode, each


def run_printed_etcdctl(
    programs: Path, line: str, node: LabNode | None = None
) -> subprocess.CompletedProcess[str]:
    """Run a printed line with a release's etcdctl, on this machine; against one node if one is named."""
    words = shlex.split(line)
    assert words[0] == "etcdctl"
    if node:
        words[1] = f"--endpoints=https://{node.address}:2379"  # replaces the list of all endpoints
    command = [str(programs / "etcdctl"), "--command-timeout=3s", *words[1:]]
    return subprocess.run(command, capture_output=True, text=True, timeout=30, check=False)


def members_accept(lab: Lab, programs: Path, line: str) -> set[bool]:
    """Run a printed line against each member alone, and return the set of outcomes: True if it was accepted."""
    return set(each(lab.nodes, lambda node: run_printed_etcdctl(programs, line, node).returncode == 0))
