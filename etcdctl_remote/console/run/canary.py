"""What the canary (test writes and reads during a change) saw: the line at the end of a task, and its JSON."""

from collections.abc import Collection
from dataclasses import asdict

from ...plan.canary import CanaryReport
from ...values.quantities import pluralize

CRASH_SILENCE_SECONDS = 5.0
"""Seconds without a response after which a member is reported even if no step stopped it. systemd restarts a
crashed member after five seconds; a shorter gap may just be a busy computer."""


def summary(report: CanaryReport, stopped: Collection[str]) -> str:
    """Say what applications saw, as one line; `stopped` are the nodes whose etcd a step stopped."""
    if not report.acknowledged:
        return f"canary: no measurement: {report.why}"
    silences = report.stops  # by node: the longest time without an answer; None if that was not measured
    stops = [f"{node} {seconds:.2f} s" for node, seconds in silences.items() if seconds and node in stopped]
    unexpected_silences = [
        f"{node} did not respond for {seconds:.2f} s, although no step stopped it"
        for node, seconds in silences.items()
        if seconds and seconds >= CRASH_SILENCE_SECONDS and node not in stopped
    ]
    unseen = [node for node, seconds in silences.items() if seconds is None]
    changes = report.leader_changes
    parts = [f"{report.acknowledged} writes acknowledged, {_describe_losses(report)}"]
    if report.stale:
        parts.append(f"{report.stale} STALE READS THAT MISSED AN ACKNOWLEDGED WRITE")
    parts.append(f"longest gap {report.longest_gap:.2f} s, {_describe_timeouts(report)}")
    parts.append(f"{changes or 'no'} leader change{'s' if changes > 1 else ''}")
    if stopped:
        parts.append(f"longest stop: {', '.join(stops)}" if stops else "no stop of a member seen")
    parts += unexpected_silences
    if unseen:
        parts.append(f"{', '.join(unseen)} not seen")
    return f"canary: {'; '.join(parts)}"


def document(report: CanaryReport) -> dict[str, object]:
    """Return the canary's JSON. `election_timeouts` is the longest gap, counted in election timeouts."""
    timeouts = {"election_timeouts": report.timeouts} if report.acknowledged else {}
    return {"canary": {**asdict(report), **timeouts}}


def _describe_losses(report: CanaryReport) -> str:
    if report.lost is None:
        return f"not read back ({report.why})"
    return f"{report.lost} LOST" if report.lost else "none lost"


def _describe_timeouts(report: CanaryReport) -> str:
    return f"within {pluralize(report.timeouts, 'election timeout')} of {report.election_timeout:g} s"
