"""Check the invariants of a cluster directly on its nodes, without the program."""

import base64
import json
import re
import time
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any

from etcdctl_remote.errors import Failed
from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Lab, LabNode, each
from tests.lab.writer import WriteLog
from tests.waiting import PATIENCE

from . import clients


def ask_member(node: LabNode, *words: str) -> Any:
    """Run `etcdctl.sh` on a node, and return its JSON."""
    return json.loads(execute(node, 'etcdctl.sh -w json "$@"', *words).strip().splitlines()[-1])


def member_list(node: LabNode) -> dict[str, str]:
    """Return the member list by name, with the peer URL of each; a learner's name ends in a star."""
    members = ask_member(node, "member", "list")["members"]
    return {_starred_name(member): member["peerURLs"][0] for member in members}


def _starred_name(member: Mapping[str, Any]) -> str:
    name = member.get("name", f"{member['ID']:x}")  # a member that has never started has no name
    return f"{name}*" if member.get("isLearner", False) else name


def assert_consistent(nodes: Iterable[LabNode]) -> None:
    """Assert that all members have the same hash at one revision, the same cluster ID, and no alarm."""
    members = list(nodes)
    revision = ask_member(members[0], "endpoint", "status")[0]["Status"]["header"]["revision"]
    end = time.monotonic() + PATIENCE
    distinct = set[tuple[int, int]]()
    while time.monotonic() < end:
        hashes = each(members, lambda node: _hash(node, revision))
        distinct = {hash for hash in hashes if hash}
        if len(distinct) == 1 and None not in hashes:
            break
    assert len(distinct) == 1, f"at revision {revision} members differ: {distinct}"
    ids = {ask_member(node, "endpoint", "status")[0]["Status"]["header"]["cluster_id"] for node in members}
    assert len(ids) == 1
    assert not ask_member(members[0], "alarm", "list").get("alarms")


def _hash(node: LabNode, revision: int) -> tuple[int, int] | None:
    """Return a member's hash at a revision, and its compact revision; None if it cannot answer yet."""
    try:
        reply = ask_member(node, "endpoint", "hashkv", f"--rev={revision}")[0]["HashKV"]
    except Failed, LookupError, ValueError:
        return None
    return reply["hash"], reply.get("compact_revision", 0)


def assert_writes_kept(node: LabNode, logs: Mapping[str, WriteLog]) -> int:
    """Assert that a member has every acknowledged write, and return their number."""
    total = 0
    for mode, log in logs.items():
        reply = ask_member(node, "get", "--prefix", f"{mode}/")
        stored = {_text(kv["key"]): _text(kv.get("value", "")) for kv in reply.get("kvs", ())}
        lost = [number for number, _ in log.acked if stored.get(f"{mode}/{number}") != log.value(number)]
        assert not lost, f"{mode}: {len(lost)} acknowledged writes are lost: {lost[:5]}"
        total += len(log.acked)
    return total


def _text(encoded: str) -> str:
    return base64.b64decode(encoded).decode()


@dataclass(frozen=True)
class Stop:
    """One period in which a member was down. Times are in seconds."""

    node: str
    began: float
    seconds: float


def assert_nothing_lost(lab: Lab, logs: Mapping[str, WriteLog]) -> None:
    """Assert that each client made over 30 writes, that none failed, and that every member has them all."""
    for mode, log in logs.items():
        assert len(log.acked) > 30, mode
        assert log.failed == [], mode
    assert clients.lost_writes(lab, logs) == []


def running_releases(lab: Lab) -> dict[str, str]:
    """Return the version of etcd that each member reports."""
    ask = "etcdctl.sh endpoint status -w json"
    versions = each(lab.nodes, lambda node: json.loads(execute(node, ask))[0]["Status"]["version"])
    return {node.name: version for node, version in zip(lab.nodes, versions, strict=True)}


def assert_settled_on(lab: Lab, line: str) -> None:
    """Assert that every member has the storage version of this minor release, and that no downgrade is enabled."""
    for node in lab.nodes:
        status = json.loads(execute(node, "etcdctl.sh endpoint status -w json"))[0]["Status"]
        assert status["storageVersion"] == f"{line}.0", status
        assert not status["downgradeInfo"].get("enabled"), status


def stops(lab: Lab, since: float) -> list[Stop]:
    """Read from the journals how long each restart took, from the stop request until etcd was ready."""
    periods: list[Stop] = []
    for node in lab.nodes:
        periods += _stops(node, since)
    return sorted(periods, key=lambda stop: stop.began)


def _stops(node: LabNode, since: float) -> list[Stop]:
    output = execute(node, "journalctl --sync; journalctl -q -u etcd.service _PID=1 -o json --no-pager")
    entries = [json.loads(line) for line in output.splitlines()]
    periods = []
    stopped_at = 0.0
    for entry in entries:
        at = int(entry["__REALTIME_TIMESTAMP"]) / 1e6
        text = str(entry["MESSAGE"])
        if at < since:
            continue
        if re.match("Stopping ", text):
            stopped_at = at
        elif re.match("Started ", text) and stopped_at:
            periods.append(Stop(node.name, stopped_at, at - stopped_at))
            stopped_at = 0.0
    return periods


def assert_same_everywhere(lab: Lab) -> None:
    assert_consistent(lab.nodes)
