"""A *drill*, or test restore: restore a snapshot into a temporary member, ask that member what it holds, and delete it.

The same shell functions do this on this computer and on a node. The member listens on sockets in its own directory, so it
uses no port and no other user can reach it. If the snapshot has etcd's auth enabled, we are its root user.
`programs` is the folder of etcd's binaries. `compact` is a revision to which the member first compacts, or 0 for none.
"""

import json
import time
from collections.abc import Callable
from dataclasses import dataclass, replace
from datetime import datetime
from pathlib import Path

from ... import scripts
from ...desired.layout import Layout
from ...errors import CommandFailed, Failed
from ...local.spool import spool
from ...observed.host.unit_state import Client
from ...observed.member import etcdctl
from ...pki.temporary_root import temporary_root
from ...plan.requests.choice import member_api
from ...plan.requests.interface import HASH_WAIT
from ...plan.steps.restore import MARGIN, restore_timeout
from ...plan.steps.snapshot import main_error_line
from ...remote import compression
from ...remote.host import Command, Host
from ...remote.this_computer import run_guarded
from ...values import untrusted
from ...values.untrusted import MAX_INT64
from .stored.manifest import Content

ROOM = 160 << 20
"""Bytes that a member needs besides its database: two log segments, and its own writes."""
EXIT_UNRESTORABLE = 65  # the script's exit code if the snapshot is at fault
NO_ROOM = 28  # the script's exit code for too little free space
_ABOUT = "run a test restore of the snapshot"
_LOCAL_TIMEOUT = 24 * 3600.0
"""Seconds for a test restore on this computer, which has the lowest priority and may sleep meanwhile."""
_AUTH_LINE_START = "Authentication Status"  # begins a line that the script prints only if auth is on


class Unrestorable(Failed):
    """etcd cannot restore the snapshot."""


class Compacted(CommandFailed):
    """The member has compacted the revision that it was asked about."""

    code = "compacted"


class NoRoom(Failed):
    """There is not enough free space here. Another place may have enough."""


@dataclass(frozen=True)
class DrillResult:
    content: Content
    alarms: tuple[str, ...]
    """The alarms in the snapshot, as `alarm list` prints them."""
    auth: bool
    """Whether etcd's auth is enabled in the snapshot."""
    where: str
    """`laptop`, or the node that ran the test restore."""
    seconds: float
    earlier: datetime | None = None
    """Set if the result is that of an earlier drill, read from the backup's manifest: when that drill ran."""
    canary_keys: int = 0
    """How many of the content's keys are the canary's."""


def drill_locally(programs: Path, snapshot: Path, place: Path, compact: int = 0) -> DrillResult:
    """Restore on this computer, in a temporary folder below `place`. The caller checks the snapshot's checksum."""
    need = _space_needed(snapshot)
    values = (str(programs.absolute()), temporary_root(), str(need), str(compact), str(snapshot.absolute()))
    command = Command(scripts.load("backups/local_drill"), values, about=_ABOUT, timeout=_LOCAL_TIMEOUT)
    began = time.monotonic()
    with spool(place) as folder:
        answer = run_guarded(command, folder)
    if answer.exit:
        raise _explain_failure(
            "this computer", snapshot, answer.exit, answer.stderr.decode("utf-8", "replace")
        )
    return _parse_output(answer.text, "laptop", time.monotonic() - began)


def drill_on_node(
    host: Host,
    programs: str,
    snapshot: Path,
    compact: int = 0,
    sent: Callable[[int], None] | None = None,
) -> DrillResult:
    """Restore on a node at low priority, and only if that leaves free space for the node's own member."""
    need = _space_needed(snapshot) + snapshot.stat().st_size + MARGIN  # the upload needs space too
    values = (programs, temporary_root(), str(need), str(compact), Layout.OWN)
    began = time.monotonic()
    command = Command(scripts.load("backups/drill"), values, about=_ABOUT, timeout=restore_timeout(need))
    try:
        answer = compression.upload(host, command, snapshot, sent)
    except CommandFailed as error:
        raise _explain_failure(host.name, snapshot, error.exit_status, error.stderr) from error
    return _parse_output(answer.text, host.name, time.monotonic() - began)


def _space_needed(snapshot: Path) -> int:
    return snapshot.stat().st_size + ROOM


def _explain_failure(where: str, snapshot: Path, code: int, stderr: str) -> Failed:
    """Build an error that says whether the snapshot is at fault, or the machine that restored it."""
    if code == EXIT_UNRESTORABLE:
        return Unrestorable(
            f"{snapshot.name} cannot be restored ({where}): {main_error_line(stderr)}",
            "choose another backup from `backup.list`",
        )
    if code == NO_ROOM:
        return NoRoom(
            f"{where}: {main_error_line(stderr)} to restore {snapshot.name}", "free some space there"
        )
    return Failed(
        f"{where}: {snapshot.name} could not be restored: {main_error_line(stderr)}",
        "see `health`, then run the task again",
    )


def read_content_at(host: Host, client: Client, revision: int, *, hashed: bool) -> Content:
    """Ask a member what it holds at a revision. Without `hashed` the hash is 0: hashing blocks the member's writes.

    Raises Compacted if it has compacted that revision, and CommandFailed if it has not reached it.
    """
    member = member_api(host, client, f"count the keys at revision {revision}")
    try:
        _, compacted, hash = member.hash(revision) if hashed else (0, 0, 0)
        keys = member.count("", prefix=True, revision=revision, wait=HASH_WAIT)
        return Content(revision, compacted, keys, hash)
    except CommandFailed as error:
        if "compacted" in error.stderr:
            raise Compacted(error.host, error.about, error.exit_status, error.stderr, error.hint) from error
        raise


def _parse_output(text: str, where: str, seconds: float) -> DrillResult:
    """Parse the lines: the snapshot's revision, the JSON of `hashkv`, that of `get`, the canary's keys, alarms, auth.

    The JSON lines may have a later revision than the snapshot, because leases expire in the temporary member too.
    """
    try:
        revision, hash_answer, count_answer, canary_count, *other_lines = text.splitlines()
        content = replace(
            _parse_content(hash_answer, count_answer), revision=untrusted.digits(revision, MAX_INT64)
        )
        canary_keys = untrusted.digits(canary_count, content.keys)
    except (ValueError, LookupError, TypeError, AttributeError, RecursionError) as error:
        output = untrusted.line(text, 200) or "no output"
        raise Failed(
            f"{where}: unexpected response from etcd when counting its keys: {output}",
            "see `health`, then run the task again",
        ) from error
    alarms = tuple(untrusted.clean(line) for line in other_lines if not line.startswith(_AUTH_LINE_START))
    has_auth = any(line.startswith(_AUTH_LINE_START) for line in other_lines)
    return DrillResult(
        content, alarms, auth=has_auth, where=where, seconds=round(seconds, 3), canary_keys=canary_keys
    )


def _parse_content(hash_answer: str, count_answer: str) -> Content:
    """Parse etcdctl's answers to `hashkv`, and to `get` at the newest revision."""
    _, compacted, hash = etcdctl.hashkv(hash_answer)
    answer = json.loads(count_answer)
    revision = answer["header"]["revision"]
    count = answer.get("count", 0)
    return Content(untrusted.number(revision, MAX_INT64), compacted, untrusted.number(count, MAX_INT64), hash)
