"""Measure the live view and `overview`: `python -m bench.watching [SECONDS]`."""

import os
import re
import statistics
import subprocess
import sys
import tempfile
import time
from functools import partial
from pathlib import Path

import yaml

from tests.cluster.screen import screen

from .program import CHECKOUT
from .timing import medians

LAB = "bench-watching"
CLUSTERS = 20
ROUNDS = 5
WATCHED = 20.0
"""Seconds of one round of watching, unless the command line gives others."""


def run(folder: Path, *words: str) -> float:
    """Run a task; return its seconds."""
    began = time.monotonic()
    subprocess.run([*CHECKOUT, *words], cwd=folder, check=True, capture_output=True)
    return time.monotonic() - began


def usage(pid: int) -> tuple[float, int, float]:
    """Return a process's CPU seconds, the bytes that its connections have carried, and its MiB."""
    stat = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    sockets = subprocess.run(["ss", "-HOtinp"], check=True, capture_output=True, text=True).stdout
    own = "".join(line for line in sockets.splitlines() if f"pid={pid}," in line)
    carried = sum(map(int, re.findall(r"bytes_(?:acked|received):(\d+)", own)))
    cpu = (int(stat[11]) + int(stat[12])) / os.sysconf("SC_CLK_TCK")
    return cpu, carried, int(stat[21]) * os.sysconf("SC_PAGESIZE") / 2**20


def watch(folder: Path, seconds: float) -> tuple[float, float, float, float]:
    """Watch `inventory.yaml` on a terminal. Return the share of a core, bytes a second, and the MiB before and after."""
    with screen(folder, 120) as terminal:
        terminal.type("exec etcdctl-remote status --watch", "Enter")
        terminal.wait_for("certificates:")
        pid = int(terminal.tmux("display", "-p", "#{pane_pid}"))
        before = usage(pid)
        time.sleep(seconds)
        after = usage(pid)
    cpu, carried = ((after[number] - before[number]) / seconds for number in (0, 1))
    return cpu, carried, before[2], after[2]


def measure(folder: Path, seconds: float) -> None:
    """Three of the lab's nodes are watched. Then each node is a cluster."""
    lab = yaml.safe_load((folder / ".lab" / LAB / "inventory.yaml").read_text())
    nodes = list(lab["nodes"].items())
    for auth in (False, True):
        (folder / "inventory.yaml").write_text(
            yaml.safe_dump({**lab, "nodes": dict(nodes[:3]), "auth": auth})
        )
        run(folder, "deploy", "--confirm", LAB)
        cpu, carried, before, after = medians(partial(watch, folder, seconds))
        print(
            f"status --watch, {seconds:g} s, auth {'on' if auth else 'off'}: {cpu:.1%} of a core, "
            f"{carried / 3000:.1f} KB/s a host, from {before:.0f} to {after:.0f} MiB",
            flush=True,
        )
    run(folder, "destroy", "--confirm", LAB, "--delete-data")
    for name, address in nodes:
        (folder / f"{name}.yml").write_text(
            yaml.safe_dump({**lab, "cluster": name, "nodes": {name: address}})
        )
        run(folder, "deploy", "-i", f"{name}.yml", "--confirm", name)
    for files in (["n1.yml"], [f"{name}.yml" for name, _ in nodes]):
        took = statistics.median(run(folder, "overview", *files) for _ in range(ROUNDS))
        print(f"overview of {len(files)} with one node each: {took:.1f} s", flush=True)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as place:
        try:
            run(Path(place), "lab.up", "--name", LAB, "--nodes", str(CLUSTERS))
            measure(Path(place), float(sys.argv[1]) if sys.argv[1:] else WATCHED)
        finally:
            run(Path(place), "lab.down", "--name", LAB)
