"""Read what the backup schedule has done on each node. That takes one round trip for each, and changes nothing.

A node's answer is untrusted. Invalid parts are left out and counted, and do not hide the other nodes.
"""

import json
from collections import defaultdict
from collections.abc import Iterable
from dataclasses import dataclass
from datetime import UTC, datetime

from .... import scripts
from ....desired.host import schedule
from ....desired.host.schedule import SERVICE, TIMER, Schedule
from ....desired.inventory.model import ClusterSpec
from ....errors import Failed
from ....remote.host import Command, Host
from ....scripts import sections
from ....values.untrusted import digits, line
from .manifest import Manifest

MAX_TIMESTAMP = 253402300799
"""The last second of the year 9999, since 1970: no date goes beyond."""


@dataclass(frozen=True)
class OnNode:
    """What one node reports about its schedule."""

    node: str
    schedule: Schedule | None = None  # None if the node has no schedule
    timer_is_on: bool = False
    """Whether its timer is active, and enabled at boot."""
    next_run_at: datetime | None = None
    result: str = "success"
    """How the last run ended, in systemd's word."""
    last_line: str = ""  # the last line that the timer's service has logged
    last_line_at: datetime | None = None
    backups: tuple[Manifest, ...] = ()  # oldest first
    skipped_manifests: tuple[str, ...] = ()
    """The manifests that cannot be read, or cannot be right, and why."""
    script_is_current: bool = True
    """Whether this release would install the same script."""

    @property
    def invalid(self) -> int:
        return len(self.skipped_manifests)

    @property
    def failed(self) -> bool:
        return self.result not in ("", "success")


def read_node_schedule(cluster: ClusterSpec, host: Host) -> OnNode:
    """Ask one node; Failed if its answer is incomplete."""
    values = (TIMER, SERVICE, cluster.paths.backup_script, schedule.folder(cluster))
    command = Command(scripts.load("backups/list"), values, about="list its backups", writes=False)
    text = host.run(command).text
    if not text.endswith("\n@@end\n"):
        raise Failed(f"{host.name}: the response was incomplete", "run the task again")
    return parse(cluster, host.name, text, datetime.now(UTC))


def parse(cluster: ClusterSpec, node: str, text: str, now: datetime) -> OnNode:
    """Parse the sections that `backups/scripts/list.sh` prints. A part that cannot be read is left empty."""
    answer = defaultdict[str, list[str]](list, sections(text))
    manifests, skipped = _parse_manifests(answer["backups"], now)
    last_line, last_line_at = _last_log_line(answer["said"])
    installed = schedule.read("\n".join(answer["schedule"]))  # this section is the installed script
    return OnNode(
        node,
        schedule=installed,
        timer_is_on=answer["timer"] == ["active", "enabled"],
        next_run_at=parse_time(_first(answer["next"])),
        result=line(_first(answer["result"]), 40),
        last_line=last_line,
        last_line_at=last_line_at,
        backups=manifests,
        skipped_manifests=skipped,
        script_is_current=installed is None or _script_lines(cluster, installed, node) == answer["schedule"],
    )


def _first(lines: list[str]) -> str:
    return lines[0] if lines else ""


def _script_lines(cluster: ClusterSpec, installed: Schedule, node: str) -> list[str]:
    """Return the script that this release would install for a schedule, without its empty lines."""
    script, *_ = schedule.files(cluster, installed, node)  # the script is the first file
    return [text for text in script.data.decode().split("\n") if text]


def _parse_manifests(lines: Iterable[str], now: datetime) -> tuple[tuple[Manifest, ...], tuple[str, ...]]:
    """Parse lines of a file name and a manifest. Return the manifests, oldest first, and why others were skipped.

    A manifest that is dated in the future is skipped: it would always be the newest.
    """
    manifests = []
    skipped = []
    for row in lines:
        name, _, text = row.strip().partition(" ")
        try:
            manifest = Manifest.decode(text.encode(), line(name, 200))
        except Failed as problem:
            skipped.append(problem.message)
            continue
        if ahead := manifest.ahead(now):
            skipped.append(f"{line(name, 200)}: {ahead}")
        else:
            manifests.append(manifest)
    return tuple(sorted(manifests, key=lambda manifest: manifest.taken_at)), tuple(skipped)


def _last_log_line(lines: list[str]) -> tuple[str, datetime | None]:
    try:
        entry = json.loads(lines[-1])
        message = line(entry["MESSAGE"])
        microseconds = entry["__REALTIME_TIMESTAMP"]
        return message, parse_time(seconds=microseconds[:-6])  # drop six digits to get seconds
    except LookupError, ValueError, TypeError, RecursionError:
        return "", None


def parse_time(seconds: str) -> datetime | None:
    """Parse a host's seconds since 1970; None if they are no date."""
    try:
        return datetime.fromtimestamp(digits(seconds, MAX_TIMESTAMP), UTC)
    except ValueError:
        return None
