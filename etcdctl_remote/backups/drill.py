"""Restore a snapshot into a member of its own, ask it what it holds, and throw it away.

The same shell script does it on this computer and on a node. The member listens on sockets in its own directory: no
port is taken, and nobody else can reach it. Its certificates are a node's, so that etcd's auth, if the snapshot has
it switched on, knows us as it did there.
"""

from __future__ import annotations

import json
import os
import signal
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path

from .. import scripts, untrusted
from ..desired.host.hostspec import OWN
from ..errors import CommandFailed, Failed
from ..observed import etcdctl
from ..plan.steps.restore import MARGIN, restore_timeout
from ..plan.steps.snapshot import said
from ..remote.host import Command, Host
from ..secret import Secret
from ..untrusted import SIGNED
from .manifest import Content

ROOM = 160 << 20
"""Bytes that a member takes beside its database: two pieces of its log, and what it writes."""
PATIENCE = 3600.0
"""Seconds for a member to say what it holds."""
FORMER = "/var/tmp/etcdctl-remote"  # noqa: S108 (nothing is put there)
"""Where the first release did this on nodes. Anybody may make it there: only what is root's is swept."""
BAD, NO_ROOM = 65, 28
"""Exit codes of the script: what was given is no snapshot that can be restored; it would not fit."""


class Unrestorable(Failed):
    """etcd does not take it."""


class Compacted(CommandFailed):
    """The member has compacted the revision that it was asked about."""

    code = "compacted"


class NoRoom(Failed):
    """It would not fit there; elsewhere it may."""


@dataclass(frozen=True)
class Restored:
    """What a snapshot turned out to be."""

    content: Content
    alarms: tuple[str, ...]
    """That came along, as `alarm list` writes them."""
    auth: bool
    """Whether etcd's own auth is switched on in it; 3.4 does not tell, which counts as no."""
    where: str
    """`laptop`, or the node it was done on."""
    seconds: float


def drill_locally(
    programs: Path, files: Mapping[str, bytes | Secret], snapshot: Path, place: Path, compact: int = 0
) -> Restored:
    """Restore on this computer, in a `place` that all runs share, with the certificates in `files`."""
    with _written(files, snapshot.parent) as pki:
        values = (str(programs), str(pki), str(snapshot), str(_need(snapshot)), str(place), str(compact), "")
        began = time.monotonic()
        code, out, err = _run(["sh", "-c", scripts.load("backups/drill"), "sh", *values])
    if code:
        raise _explained("this computer", snapshot, code, err)
    return _read(out, "laptop", time.monotonic() - began)


def _run(words: Sequence[str]) -> tuple[int, str, str]:
    """Run a command; whoever interrupts us ends all that it has started, and waits until it has cleared up."""
    pipe, nothing = subprocess.PIPE, subprocess.DEVNULL
    run = subprocess.Popen(words, stdin=nothing, stdout=pipe, stderr=pipe, start_new_session=True)  # noqa: S603
    try:
        out, err = run.communicate()
    except BaseException:
        os.killpg(run.pid, signal.SIGTERM)
        run.communicate()
        raise
    return run.returncode, out.decode("utf-8", "replace"), err.decode("utf-8", "replace")


def drill_on_node(
    host: Host,
    programs: str,
    pki: str,
    snapshot: Path,
    compact: int = 0,
    sent: Callable[[int], None] | None = None,
) -> Restored:
    """Restore on a node: gently, and only where it has room for that, and for what its member writes."""
    need = _need(snapshot) + snapshot.stat().st_size + MARGIN
    values = (programs, pki, "-", str(need), OWN, str(compact), FORMER)
    began = time.monotonic()
    with snapshot.open("rb") as file:
        command = Command(
            scripts.load("backups/drill"),
            values,
            about="restore the snapshot in a place of its own",
            timeout=restore_timeout(need),
        )
        try:
            answer = host.run(command, file, sent=sent)
        except CommandFailed as error:
            raise _explained(host.name, snapshot, error.exit_status, error.stderr) from error
    return _read(answer.text, host.name, time.monotonic() - began)


def _need(snapshot: Path) -> int:
    return snapshot.stat().st_size + ROOM


@contextmanager
def _written(files: Mapping[str, bytes | Secret], place: Path) -> Iterator[Path]:
    """Have certificates and keys in files of our own, as long as it takes."""
    with tempfile.TemporaryDirectory(prefix="drill-pki.", dir=place) as folder:
        for name, content in files.items():
            path = Path(folder) / name
            path.touch(0o600)
            path.write_bytes(content.reveal if isinstance(content, Secret) else content)
        yield Path(folder)


def _explained(where: str, snapshot: Path, code: int, stderr: str) -> Failed:
    """Say whether it is the snapshot or the place."""
    if code == BAD:
        return Unrestorable(
            f"{snapshot.name} cannot be restored ({where}): {said(stderr)}",
            "take another backup: `backup.list`",
        )
    if code == NO_ROOM:
        return NoRoom(f"{where}: {said(stderr)} to restore {snapshot.name}", "make room there")
    return Failed(
        f"{where}: {snapshot.name} could not be restored: {said(stderr)}", "`health`; then run it again"
    )


def content_at(host: Host, etcdctl: tuple[str, ...], revision: int, *, hashed: bool) -> Content:
    """Ask a member what it holds at a revision; its hash is 0 where none is wanted: it takes no write meanwhile.

    Compacted where it has compacted that revision; CommandFailed where it has not reached it.
    """
    values = (str(revision), "yes" if hashed else "", *etcdctl)
    about = f"ask what it holds at revision {revision}"
    command = Command(scripts.load("etcdctl/key_count"), values, about=about, writes=False, timeout=PATIENCE)
    try:
        text = host.run(command).text
    except CommandFailed as error:
        if "compacted" in error.stderr:
            raise Compacted(error.host, error.about, error.exit_status, error.stderr, error.hint) from error
        raise
    with _strict(text, host.name):
        return replace(_content(text.splitlines()), revision=revision)


def _read(text: str, where: str, seconds: float) -> Restored:
    """Take what the script wrote: the revision, two JSON lines, an alarm a line, and whether there is auth.

    The member may be at a later revision by then: leases run out in it, too.
    """
    with _strict(text, where):
        revision, hashed, keys, *more = text.splitlines()
        content = replace(_content((hashed, keys)), revision=untrusted.digits(revision, SIGNED))
    alarms = tuple(untrusted.clean(line) for line in more if not line.startswith(_AUTH))
    return Restored(content, alarms, len(alarms) < len(more), where, round(seconds, 3))


def _content(lines: Sequence[str]) -> Content:
    """Make it of what `holds` wrote: the answer to `hashkv`, if it was asked, and that to `get`, at its newest revision."""
    *hashed, keys = lines
    _, compacted, hash = etcdctl.hashed(hashed[0]) if hashed else (0, 0, 0)
    answer = json.loads(keys)
    revision, count = answer["header"]["revision"], answer.get("count", 0)
    return Content(untrusted.number(revision, SIGNED), compacted, untrusted.number(count, SIGNED), hash)


@contextmanager
def _strict(text: str, where: str) -> Iterator[None]:
    """Have one error for all that can be wrong with what a member says it holds."""
    try:
        yield
    except (ValueError, LookupError, TypeError, AttributeError, RecursionError) as error:
        said = untrusted.line(text, 200) or "nothing"
        raise Failed(
            f"{where}: etcd was asked what it holds, and said: {said}", "`health`; then run it again"
        ) from error


_AUTH = "Authentication Status"
