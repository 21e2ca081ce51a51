"""Causes of a slow cluster, each injected on one node, and the ordinary load that makes them visible."""

import http.client
import os
import random
import signal
import subprocess
import threading
from contextlib import closing, contextmanager, suppress
from pathlib import Path

import pytest

from etcdctl_remote.features.lab.engine import connect
from etcdctl_remote.features.lab.hosts import execute
from tests.lab import faults
from tests.reporting import NOT_APPLICABLE

from . import drive, latency
from .database_load import GatewayClient, to_base64

KEYS = 60_000
PREFIX = "/big/"
RESTART = """systemctl stop etcd; sync /var/lib/etcd/member/snap/db
dd if=/var/lib/etcd/member/snap/db iflag=nocache count=0 status=none; systemctl start etcd"""
"""The new process reads its database from the disk, so that the pages count against its own memory."""
THROTTLE = """group=/sys/fs/cgroup/blkio$(sed -n 's/^[0-9]*:blkio://p' /proc/1/cgroup); group=${group%/init.scope}
echo "$2 $3" >"$group/blkio.throttle.$1" """
REMOVE_LIMIT = """systemctl set-property --runtime etcd "$1"
rm -rf /run/systemd/system.control/etcd.service.d; systemctl daemon-reload"""


def fill(gateway):
    for first in range(0, KEYS, 100):
        puts = [
            {"key": _key(number), "value": to_base64(os.urandom(1500))}
            for number in range(first, first + 100)
        ]
        gateway("/v3/kv/txn", {"success": [{"requestPut": put} for put in puts]})


def _key(number):
    return to_base64(f"{PREFIX}{number:06}".encode())


@contextmanager
def load(lab, context):
    """Through each member, write 20 keys a second and read 60."""
    ended = threading.Event()
    rng = random.Random(1)  # noqa: S311 (test data)

    def use(node):
        while not ended.is_set():
            with (
                closing(GatewayClient(node, context, timeout=5)) as gateway,
                suppress(OSError, http.client.HTTPException, AssertionError),
            ):
                while not ended.wait(0.05):
                    for _ in range(3):
                        gateway("/v3/kv/range", {"key": _key(rng.randrange(KEYS)), "serializable": True})
                    gateway("/v3/kv/put", {"key": to_base64(node.name.encode()), "value": to_base64(b"x")})

    threads = [threading.Thread(target=use, args=(node,)) for node in lab.nodes]
    for thread in threads:
        thread.start()
    try:
        yield
    finally:
        ended.set()
        for thread in threads:
            thread.join()


@contextmanager
def _throttle_disk(node, limit, value):
    if not Path("/sys/fs/cgroup/blkio").is_dir():
        pytest.skip(
            f"{NOT_APPLICABLE}: the disk of a node is throttled by cgroup v1, which this machine lacks"
        )
    number = Path(connect().info()["DockerRootDir"]).stat().st_dev
    device = Path(f"/sys/dev/block/{os.major(number)}:{os.minor(number)}").resolve()
    disk = ((device.parent if (device / "partition").exists() else device) / "dev").read_text().strip()
    execute(node, THROTTLE, limit, disk, str(value))
    try:
        yield
    finally:
        execute(node, THROTTLE, limit, disk, "0")


def slow_disk(lab, node):
    return _throttle_disk(node, "write_iops_device", 8)


def stalling_disk(lab, node):
    return _throttle_disk(node, "write_bps_device", 3000)


@contextmanager
def _limit_unit(node, name, value, unlimited):
    execute(node, 'systemctl set-property --runtime etcd "$1"', f"{name}={value}")
    try:
        yield
    finally:
        execute(node, REMOVE_LIMIT, f"{name}={unlimited}")


def cpu_limit(lab, node):
    return _limit_unit(node, "CPUQuota", "1%", unlimited="")


def memory_limit(lab, node):
    """Limit etcd's memory so that its heap fits, but its database does not."""
    rss_anon = execute(node, "sed -n 's/^RssAnon://p' /proc/$(systemctl show -P MainPID etcd)/status")
    heap_kb = int(rss_anon.split()[0])
    return _limit_unit(node, "MemoryMax", f"{heap_kb + 50_000}K", unlimited="infinity")


@contextmanager
def _running(node, *words):
    execute(node, 'systemd-run -q --unit=planted --collect -p RuntimeMaxSec=120 "$@"', *words)
    try:
        yield
    finally:
        execute(node, "systemctl stop planted")


def busy_neighbour(lab, node):
    hogs = "for n in 1 2 3 4 5 6 7 8; do sha256sum /dev/zero & done; wait"
    return _running(node, "-p", "Nice=-20", "-p", "CPUWeight=1000", "sh", "-c", hogs)


def many_logins(lab, node, login):
    once = f"/usr/local/bin/etcdctl.sh --user {login} get key"
    return _running(node, "sh", "-c", f"for n in 1 2 3 4; do while :; do {once}; done & done; wait")


def many_watches(lab, node):
    watches = "seq -f 'watch key%g' 10000; sleep 120"
    return _running(node, "sh", "-c", f"({watches}) | /usr/local/bin/etcdctl.sh watch -i")


@contextmanager
def _running_beside(node, script):
    """Run a script with a node's files and address, but not among its processes: it is no neighbour of that etcd."""
    target = str(node.handle().attrs["State"]["Pid"])
    enter = ("nsenter", "--target", target, "--mount", "--net", "--root", "--wd")
    process = subprocess.Popen(["timeout", "120", *enter, "/bin/sh", "-c", script], process_group=0)
    try:
        yield
    finally:
        os.killpg(process.pid, signal.SIGKILL)
        process.wait()


def lister(lab, node):
    """The node whose address the client of `large_lists` has."""
    return next(other for other in lab.nodes if other != node)


def large_lists(lab, node):
    """Keep listing all keys from four clients at once, because etcd logs the client only if a request takes 300 ms."""
    once = (
        f"/usr/local/bin/etcdctl.sh --endpoints https://{node.address}:2379 get --prefix {PREFIX} -w protobuf"
    )
    loops = f"for n in 1 2 3 4; do while :; do {once} >/dev/null; sleep 0.3; done & done; wait"
    return _running_beside(lister(lab, node), loops)


@contextmanager
def lossy_link(lab, node):
    drop = "-m statistic --mode random --probability 0.1 -m comment --comment lab-cut -j DROP"
    execute(node, f"for end in sport dport; do iptables -w -I INPUT -p tcp --$end 2380 {drop}; done")
    try:
        yield
    finally:
        faults.rejoin(lab)


@contextmanager
def cut_link(lab, node):
    faults.isolate(lab, node)
    try:
        yield
    finally:
        faults.rejoin(lab)


def slow_link(lab, node):
    return latency.delay_round_trips(node, milliseconds=150)


@contextmanager
def far_away(lab, node):
    """Add 150 ms of latency to a node. Its etcd restarts, so that none of its connections has ever been faster."""
    with latency.delay_round_trips(node, milliseconds=150):
        leads = drive.document(lab, "status")["leader"] == node.name
        execute(node, "systemctl restart etcd")
        if leads:
            drive.must(lab, "move-leader", "--to", node.name, "-y", "--no-canary")
        yield


def pause_etcd(lab, node):
    return faults.frozen(node, "etcd.service")
