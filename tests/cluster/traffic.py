"""A client that writes and reads all the time, and remembers what was acknowledged."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from itertools import pairwise

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Lab, LabNode

# Each write is retried until it is acknowledged, and its time is appended to `acked`. Then the key is read
# back through another member, with a linearizable read that is retried too.
_CLIENT = r"""
cd /var/tmp && rm -rf traffic && mkdir traffic && cd traffic || exit 1
. /etc/etcd/etcdctl.env; export ETCDCTL_CACERT ETCDCTL_CERT ETCDCTL_KEY
n=0
while [ ! -e stop ]; do
  n=$((n + 1))
  until etcdctl --endpoints="$1" --command-timeout=3s put "traffic/$n" "$n" >/dev/null 2>>errors; do
    [ -e stop ] && break 2; sleep 0.05
  done
  date +%s.%N >>acked
  until read=$(etcdctl --endpoints="$2" --command-timeout=3s get --print-value-only "traffic/$n" 2>>errors); do
    [ -e stop ] && break 2; sleep 0.05
  done
  [ "$read" = "$n" ] || echo "$n was read as '$read'" >>wrong
  sleep 0.1
done
: >ended
"""


@dataclass
class Traffic:
    """The client's results. They are complete once the traffic has ended."""

    acknowledged: int = 0
    wrong: tuple[str, ...] = ()
    longest_gap: float = 0.0
    """The longest time between two acknowledged writes, in seconds."""


@contextmanager
def traffic(lab: Lab, node: LabNode) -> Iterator[Traffic]:
    """Write and read through all members during the block, and then assert that no write is lost."""
    endpoints = [f"https://{member.address}:2379" for member in lab.nodes]
    args = [",".join(endpoints), ",".join(reversed(endpoints))]
    execute(node, "rm -rf /var/tmp/traffic")
    node.handle().exec_run(["sh", "-c", _CLIENT, "sh", *args], detach=True)
    results = Traffic()
    _until(node, "test -s acked")
    try:
        yield results
    finally:
        execute(node, ": >/var/tmp/traffic/stop")
        _until(node, "test -e ended")
    times = [float(line) for line in execute(node, "cat /var/tmp/traffic/acked").split()]
    results.acknowledged = len(times)
    results.wrong = tuple(execute(node, "cat /var/tmp/traffic/wrong 2>/dev/null; true").splitlines())
    results.longest_gap = max(b - a for a, b in pairwise(times))
    _assert_nothing_lost(lab, results)


def _assert_nothing_lost(lab: Lab, results: Traffic) -> None:
    """Assert that no read was wrong, and that each member has every acknowledged write."""
    assert results.wrong == ()
    for node in lab.nodes:
        text = execute(node, "etcdctl.sh get --prefix traffic/").split()
        stored = dict(zip(text[::2], text[1::2], strict=True))
        lost = [n for n in range(1, results.acknowledged + 1) if stored.get(f"traffic/{n}") != str(n)]
        assert not lost, f"{node.name} has lost {lost}"
    execute(lab.nodes[0], "etcdctl.sh del --prefix traffic/")


def _until(node: LabNode, condition: str) -> None:
    """Wait up to 20 s until a shell condition holds in the client's folder."""
    execute(
        node,
        f"""n=0; while [ $n -lt 200 ]; do
          if cd /var/tmp/traffic 2>/dev/null && {condition}; then exit 0; fi; n=$((n + 1)); sleep 0.1
        done; tail -n 3 errors >&2; exit 1""",
    )
