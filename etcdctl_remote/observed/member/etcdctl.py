"""Parse etcdctl's JSON and its error messages. In that JSON, ids are decimal numbers, and fields that are 0 are left out.

Everything a member reports enters here, from etcdctl or the JSON gateway. Its names and addresses end up in the units
of other hosts, so anything that is not a valid name or address is dropped.

Shapes: etcd `etcdctl/ctlv3/command/printer_json.go`, 3.4 to 3.7.
"""

import json
import re
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace
from typing import Any

from ...desired.inventory.model import ClusterSpec, NodeSpec
from ...values import untrusted
from ...values.untrusted import MAX_INT64
from .member_state import Endpoint, Member

HASH = (1 << 32) - 1
"""The largest hash that etcd returns."""

_UNITS = {"h": 3_600_000.0, "m": 60_000.0, "s": 1000.0, "ms": 1.0, "µs": 1e-3, "us": 1e-3, "ns": 1e-6}


def endpoint(text: str) -> Endpoint | None:
    """Read `endpoint status -w json` of one endpoint; None if it did not answer ([] or null).

    ValueError on anything that is not etcdctl's.
    """
    with _parsing_output_of("endpoint status"):
        entries = json.loads(text) or []
        return status(entries[0]["Status"]) if entries else None


def status(status: dict[str, Any]) -> Endpoint:
    """Read what one member answered; LookupError or TypeError on anything else."""
    header = status["header"]
    return Endpoint(
        cluster_id=_number(header, "cluster_id"),
        member_id=_number(header, "member_id"),
        version=untrusted.matching(untrusted.RELEASE, status.get("version")),
        leader=_number(status, "leader", default=0),
        raft_term=_number(status, "raftTerm", default=0),
        raft_index=_number(status, "raftIndex", default=0),
        raft_applied=_number(status, "raftAppliedIndex", default=0),
        db_size=_number(status, "dbSize", default=0, most=MAX_INT64),
        db_in_use=_number(status, "dbSizeInUse", default=0, most=MAX_INT64),
        learner=status.get("isLearner") is True,
        revision=_number(header, "revision", default=0, most=MAX_INT64),
        errors=tuple(map(untrusted.clean, status.get("errors") or ())),
        storage=untrusted.matching(untrusted.RELEASE, status.get("storageVersion")),
        downgrade=_downgrade(status.get("downgradeInfo") or {}),
    )


def _downgrade(info: dict[str, Any]) -> str:
    return untrusted.matching(untrusted.RELEASE, info.get("targetVersion")) if info.get("enabled") else ""


def members(text: str) -> tuple[Member, ...]:
    """Read `member list -w json`, ordered by id. ValueError on anything that is not etcdctl's."""
    with _parsing_output_of("member list"):
        return members_in(json.loads(text))


def members_in(answer: dict[str, Any]) -> tuple[Member, ...]:
    """Read the members of one answer, ordered by id; LookupError or TypeError on anything else.

    A member whose name is another member's id could be mistaken for it, so it gets its own id as its name.
    """
    entries = sorted(map(_member, answer["members"]), key=lambda member: member.id)
    ids = {f"{member.id:x}" for member in entries}
    return tuple(
        replace(member, name=f"{member.id:x}") if member.name in ids else member for member in entries
    )


def listed_by(text: str) -> tuple[int, int]:
    """Read from `member list -w json` which cluster and member answered. ValueError on anything else."""
    with _parsing_output_of("member list"):
        return source(json.loads(text))


def source(answer: dict[str, Any]) -> tuple[int, int]:
    """Read the ids of the cluster and the member that answered; LookupError or TypeError on anything else."""
    header = answer["header"]
    return _number(header, "cluster_id"), _number(header, "member_id")


def _member(entry: dict[str, Any]) -> Member:
    id = _number(entry, "ID")
    peers = _urls(entry, "peerURLs")
    return Member(
        id=id,
        name=untrusted.member(entry.get("name"), id),
        peer_urls=peers,
        client_urls=_urls(entry, "clientURLs"),
        learner=entry.get("isLearner") is True,
        has_invalid_peer_url=len(peers) < len(entry.get("peerURLs") or ()),
    )


def _urls(entry: dict[str, Any], key: str) -> tuple[str, ...]:
    return tuple(filter(None, map(untrusted.url, entry.get(key) or ())))


def health(text: str) -> tuple[bool, float | None, str]:
    """Read `endpoint health -w json` of one endpoint: healthy, milliseconds taken, error.

    ValueError on anything that is not etcdctl's.
    """
    with _parsing_output_of("endpoint health"):
        entry = json.loads(text)[0]
        took = milliseconds(str(entry.get("took", "")))
        return entry["health"] is True, took, untrusted.clean(entry.get("error", ""))


def asked_endpoint(text: str) -> str:
    """Read from `endpoint health -w json` which endpoint was asked; empty if that is no address."""
    with _parsing_output_of("endpoint health"):
        return untrusted.url(json.loads(text)[0].get("endpoint"))


def healthy(text: str) -> bool:
    """Read from `endpoint health -w json` whether a linearizable read succeeded. ValueError on anything else."""
    succeeded, _, _ = health(text)
    return succeeded


def revision_of(answer: dict[str, Any]) -> int:
    """Read the revision from the answer to a read. ValueError on anything else."""
    with _parsing_output_of("get"):
        return _number(answer["header"], "revision", most=MAX_INT64)


def hashkv(text: str) -> tuple[int, int, int]:
    """Read `endpoint hashkv -w json` of one endpoint: its revision, its compacted revision, and the hash.

    ValueError on anything that is not etcdctl's.
    """
    with _parsing_output_of("endpoint hashkv"):
        (entry,) = json.loads(text)
        return hash_of(entry["HashKV"])


def hash_of(answer: dict[str, Any]) -> tuple[int, int, int]:
    """Return (revision, compacted revision, hash). "Never compacted" is -1, or in gRPC the largest uint64, and gives 0."""
    never_compacted = answer.get("compact_revision") in (-1, untrusted.MAX_UINT64)
    compacted = 0 if never_compacted else _number(answer, "compact_revision", default=0, most=MAX_INT64)
    revision = _number(answer["header"], "revision", default=0, most=MAX_INT64)
    return revision, compacted, _number(answer, "hash", default=0, most=HASH)


@contextmanager
def _parsing_output_of(command: str) -> Iterator[None]:
    """Turn any error of parsing an answer, truncated or of another shape, into a ValueError."""
    try:
        yield
    except (ValueError, LookupError, TypeError, AttributeError, RecursionError) as error:
        why = untrusted.line(f"{type(error).__name__}: {error}")
        raise ValueError(f"unexpected output from `{command} -w json`: {why}") from error


def _number(
    fields: dict[str, Any], key: str, default: int | None = None, most: int = untrusted.MAX_UINT64
) -> int:
    return untrusted.number(fields[key] if default is None else fields.get(key, default), most)


_DURATION_PART = re.compile(r"([0-9]{1,18}(?:\.[0-9]{1,18})?)(h|ms|m|s|µs|us|ns)")


def milliseconds(took: str) -> float | None:
    """Read a Go duration such as `1m2.5s` or `812.4µs`; None if it is not one."""
    parts = _DURATION_PART.findall(took[:64])
    return round(sum(float(number) * _UNITS[unit] for number, unit in parts), 6) if parts else None


VAGUE = ("", "context deadline exceeded", "unhealthy cluster")
"""etcdctl's last line after any timeout. Its log may show the real cause."""

_WRAPPING = re.compile(
    r"^(?:rpc error: code = \w+ desc = |latest balancer error: |connection error: desc = |\"|transport: |"
    r"Error while dialing:? )"
)
"""The prefixes that gRPC and etcd's client put before a cause. One message may have several."""

_PLAINLY = {"all SubConns are in TransientFailure": "no connection to etcd could be made"}
"""Plain words for gRPC's jargon. In 3.4, all commands but `endpoint status` say this for any failed connection."""


def error_line(stderr: str) -> str:
    """Return the useful part of etcdctl's stderr: its last line, or the logged cause if that line is vague."""
    lines = [line.strip() for line in stderr.split("\n") if line.strip() not in ("", "null", "[]")]
    plain_lines = [line for line in lines if not line.startswith(("{", "[{"))]
    last_line = _plain_cause(plain_lines[-1]) if plain_lines else ""
    if last_line not in VAGUE:
        return last_line
    logged = [cause for line in lines if (cause := _logged_cause(line))]
    if specific := [cause for cause in logged if cause not in VAGUE]:
        return specific[-1]
    return logged[-1] if logged else last_line


def _plain_cause(line: str) -> str:
    """Return a plain line without the endpoint's name, which the caller knows."""
    match = re.fullmatch(r"Failed to get the status of endpoint \S+ \((.*)\)", line)
    return _unwrap_cause(match[1] if match else line.removeprefix("Error: "))


def _logged_cause(line: str) -> str:
    """Return the cause inside one line of JSON, a log entry or a health answer; empty if it has none."""
    try:
        entry = json.loads(line)
    except ValueError, RecursionError:
        return ""
    entry = entry[0] if isinstance(entry, list) and entry else entry
    return _unwrap_cause(str(entry.get("error") or "")) if isinstance(entry, dict) else ""


def _unwrap_cause(cause: str) -> str:
    cause = untrusted.line(cause)
    while match := _WRAPPING.match(cause):
        cause = cause[match.end() :].removesuffix('"')
    return _PLAINLY.get(cause, cause)


def argv(cluster: ClusterSpec, node: NodeSpec) -> tuple[str, ...]:
    """Return the etcdctl command line for a node, with its own endpoint and certificates but without a sub-command."""
    return cluster.paths.argv(cluster.endpoint(node.bind_address))


def listed_by_peer_port(text: str) -> tuple[Member, ...]:
    """Read a peer port's answer to `/members`; empty if it is no member list."""
    with suppress(ValueError, LookupError, TypeError, AttributeError, RecursionError):
        return members_in({"members": [{**member, "ID": member["id"]} for member in json.loads(text)]})
    return ()
