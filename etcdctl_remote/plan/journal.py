"""The journal beside the inventory: who did what, written as it happens.

Each line is a JSON object. A step's line is flushed to disk before the step touches its host. There are no
secrets: only the titles of steps and the messages of errors are recorded, never the contents of files.

Texts are for people, and no later run depends on them. Code uses the `kind` of a stage and the `code` of an
error, which do not change when a text is reworded. Older journals lack these two.
"""

import fcntl
import getpass
import json
import os
import secrets
import socket
import threading
import time
from collections.abc import Callable, Iterable
from dataclasses import asdict
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from ..errors import Failed, UsageError
from ..local import durable, presence
from ..local.ci import is_ci
from ..observed.state import clock
from ..values.secret import redact_all
from . import events
from .events import Event
from .journal_entries import Baseline, NewerMember, StrayData
from .step import Plan

PATIENCE = 5.0
"""Seconds to wait for another run to write its line, which includes a flush to disk."""


class Journal:
    """One run's entries, appended to the journal file. Several threads and processes may write."""

    def __init__(
        self,
        path: Path,
        clock: Callable[[], datetime] = lambda: datetime.now(UTC),
        warn: Callable[[str], None] = lambda line: None,
    ) -> None:
        self.run = f"{clock():%Y%m%dT%H%M%S}-{secrets.token_hex(3)}"
        self._path = path
        self._clock = clock
        self._lock = threading.Lock()
        self._warn = warn
        self._warned = False
        self._recorded_plan: Plan | None = None
        self.exit = 0
        """The exit code of a run that raises nothing."""

    def start(self, task: str, cluster: str, arguments: dict[str, Any]) -> None:
        """Record the user and the task. UsageError if the journal cannot be written; the task then does not start."""
        who = operator()
        fields = {"task": task, "cluster": cluster, "who": who, "pid": os.getpid(), "arguments": arguments}
        in_ci = {"ci": True} if is_ci() else {}
        try:
            # This `clock` is the imported, monotonic one. `self._clock` gives the time of day.
            self._append("start", **fields, clock=round(clock(), 3), boot=boot(), **in_ci)
        except BlockingIOError as error:
            raise Failed(
                f"{self._path}: cannot write the journal: {error.strerror}",
                "stop that run, or resume it if it is suspended",
            ) from error
        except OSError as error:
            self._warned = True  # so that `_write` does not repeat the error below
            raise UsageError(
                f"{self._path}: cannot write the journal: {error.strerror}",
                "every run that can change a host must be recorded there: make sure that it is a regular file, that you "
                "can write to it, and that the disk has free space",
            ) from error

    def plan(self, plan: Plan) -> None:
        """Record a plan without its file contents, unless the last recorded plan has the same steps."""
        if self._recorded_plan is not None and list(plan.steps) == list(self._recorded_plan.steps):
            return
        self._recorded_plan = plan
        stages = [
            {
                "title": stage.title,
                "kind": stage.kind.value,
                "steps": [{"host": step.host, "step": str(step)} for step in stage.steps],
            }
            for stage in plan.stages
        ]
        self._write("plan", title=plan.title, changes=plan.changes, stages=stages)

    def record_included_runs(self, runs: Iterable[str]) -> None:
        """Record that this inventory has the changes of these runs in other folders: see `team/inventory_check.py`."""
        self._write("saw", runs=list(runs))

    def __call__(self, event: Event) -> None:
        """Record an event, except for transfer progress and waiting."""
        match event:
            case events.StageStarted(number, total, title, hosts, kind):
                self._write("stage", number=number, total=total, title=title, hosts=hosts, kind=kind.value)
            case events.StepStarted(host, step):
                self._write("step", host=host, step=step)
            case events.StepDone(host, step, seconds):
                self._write("done", host=host, step=step, seconds=round(seconds, 3))
            case events.Said(host, text):
                self._write("said", host=host, text=text)
            case events.StepFailed(host, step, error):
                self._write("failed", host=host, step=step, error=error)
            case events.Watched(report):
                self._write("canary", **asdict(report))
            case events.Reached(release):
                self._write("reached", release=release)
            case events.Defragmented():
                self._write("defragmented", **asdict(event))
            case events.AtRevision(cluster_id, revision):
                self._write("revision", cluster_id=f"{cluster_id:x}", revision=revision)
            case events.BackedUp():
                self._write("backup", **asdict(event))
            case events.BackupStored():
                self._write("stored", **asdict(event))
            case events.LocationChanged():
                self._write("location", **asdict(event))
            case Baseline(cluster_id):
                self._write("baseline", **{**asdict(event), "cluster_id": f"{cluster_id:x}"})
            case NewerMember(host, cluster_id, member_id, log_id, revision, decision=decision):
                ids = {"cluster_id": f"{cluster_id:x}", "member_id": f"{member_id:x}", "log_id": log_id}
                self._write("newer-data", host=host, **ids, revision=revision, decision=decision.value)
            case StrayData(host, cluster_id, data, wal):
                self._write("stray-data", host=host, cluster_id=f"{cluster_id:x}", data=data, wal=wal)

    def end(self, status: int, message: str = "", code: str = "") -> None:
        """Record how the run ended, with the message and code of its error; a run without this line was killed."""
        error = {"message": message, "code": code}
        self._write("end", exit=status, **{name: value for name, value in error.items() if value})

    def _write(self, event: str, **fields: Any) -> None:
        """Append an entry. If the disk has filled up by now, warn once and do not fail the step."""
        try:
            self._append(event, **fields)
        except OSError as error:
            if not self._warned:
                self._warned = True
                self._warn(f"warning: {self._path}: the journal of this run is incomplete: {error.strerror}")

    def _append(self, event: str, **fields: Any) -> None:
        at = self._clock().isoformat(timespec="milliseconds")
        redacted = {name: redact_all(value) for name, value in fields.items()}
        line = json.dumps({"run": self.run, "at": at, "event": event, **redacted}) + "\n"
        with self._lock:
            descriptor = os.open(self._path, os.O_RDWR | os.O_APPEND | os.O_CREAT, 0o600)
            try:
                _lock_file(descriptor, 0.0 if self._warned else PATIENCE)  # wait only until the first failure
                os.write(descriptor, _missing_newline(descriptor) + line.encode())
                if event != "done":  # the next line that is synced takes it along
                    durable.sync(descriptor)
            finally:
                os.close(descriptor)


def _lock_file(descriptor: int, patience: float) -> None:
    """Take the file's lock; OSError if another run holds it for long, because it is suspended or stuck."""
    end = time.monotonic() + patience
    while True:
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError as error:
            if time.monotonic() > end:
                raise BlockingIOError(
                    error.errno, "another run has locked it and is not making progress (find it with `fuser`)"
                ) from None
            time.sleep(0.02)
        else:
            return


def _missing_newline(descriptor: int) -> bytes:
    """Return a newline if a full disk or a crash has truncated the last line, so that it does not damage the next."""
    size = os.fstat(descriptor).st_size
    return b"" if size == 0 or os.pread(descriptor, 1, size - 1) == b"\n" else b"\n"


def boot() -> str:
    """Return this computer's boot id, or an empty string. Values of `clock` are comparable only within one boot."""
    path = Path("/proc/sys/kernel/random/boot_id")
    return path.read_text("ascii").strip() if presence.is_file(path) else ""


def operator() -> str:
    """Return `user@laptop`."""
    return f"{getpass.getuser()}@{socket.gethostname()}"
