"""What a canary saw: the one line at the end of a task, and its JSON."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import asdict

from ..plan.canary import Report

CRASHED = 5.0
"""Seconds without an answer from which on it is told of a member that nobody stopped, too: systemd starts a crashed one
after five. What is shorter may be a busy computer's own."""


def summary(report: Report, stopped: Collection[str]) -> str:
    """Say what applications saw, as one line; `stopped` are the nodes whose etcd a step stopped."""
    if not report.acknowledged:
        return f"canary: none: {report.why}"
    stops = [
        f"{node} {seconds:.2f} s" for node, seconds in report.stops.items() if seconds and node in stopped
    ]
    silent = [
        f"{node} silent for {seconds:.2f} s, and no step stopped it"
        for node, seconds in report.stops.items()
        if seconds and seconds >= CRASHED and node not in stopped
    ]
    unseen = [node for node, seconds in report.stops.items() if seconds is None]
    changes = report.leader_changes
    parts = [
        f"{report.acknowledged} writes acknowledged, {_lost(report)}",
        *([f"{report.stale} READS WITHOUT A WRITE ACKNOWLEDGED BEFORE"] if report.stale else []),
        f"longest gap {report.longest_gap:.2f} s, {_within(report)}",
        f"{changes or 'no'} leader change{'s' if changes > 1 else ''}",
        *([f"longest stop: {', '.join(stops)}" if stops else "no stop of a member seen"] if stopped else []),
        *silent,
        *([f"{', '.join(unseen)} not seen"] if unseen else []),
    ]
    return f"canary: {'; '.join(parts)}"


def document(report: Report) -> dict[str, object]:
    """Return what JSON has beside a plan; `election_timeouts` is within how many the gap stayed."""
    more = {"election_timeouts": report.timeouts} if report.acknowledged else {}
    return {"canary": {**asdict(report), **more}}


def _lost(report: Report) -> str:
    if report.lost is None:
        return f"not read back ({report.why})"
    return f"{report.lost} LOST" if report.lost else "none lost"


def _within(report: Report) -> str:
    count, timeout = report.timeouts, report.election_timeout
    return f"within {count} election timeout{'' if count == 1 else 's'} of {timeout:g} s"
