"""Test connections from a node with the node's own bash.

This is for when SSH forwarding is forbidden, gives no reason for a failure, or is too slow.
"""

from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from dataclasses import replace

from ... import scripts
from ...remote.fleet import HOSTS, Fleet
from ...remote.host import Command, Host
from ...values import untrusted
from ...values.groups import grouped
from .connections import DIAL_SECONDS, Connection, Trial

TTL = 30
"""Seconds after which the connections close, even if this run has died."""


def retry_with_bash(
    fleet: Fleet, hosts: Mapping[str, Host], trials: Sequence[Trial], stack: ExitStack
) -> list[Trial]:
    """Retry failed or forbidden connections with the node's own bash, which reports the reason."""
    failed = [trial.conn for trial in trials if trial.outcome in ("refused", "unknown")]
    results = dial(fleet, hosts, failed, stack)
    return [combine_results(trial, results.get(trial.conn)) for trial in trials]


def dial(
    fleet: Fleet, hosts: Mapping[str, Host], conns: Sequence[Connection], stack: ExitStack
) -> dict[Connection, str]:
    """Try these connections in parallel and return bash's result for each; empty if it timed out.

    The connections stay open as long as `stack`. Hosts without bash give no results.
    """
    by_source = grouped((conn.source, conn) for conn in conns)

    def dial_from(host: Host) -> dict[Connection, str]:
        outgoing = by_source[host.name]
        targets = [f"{number} {conn.host} {conn.port}" for number, conn in enumerate(outgoing)]
        limit = f"{DIAL_SECONDS + 1:.0f}"
        arguments = (str(TTL), limit, *targets)
        command = Command(
            scripts.load("preflight/dial"),
            arguments,
            about="test connections",
            root=False,
            writes=False,
            timeout=10,
        )
        process = host.hold(command)
        stack.callback(process.close)
        results = dict.fromkeys(outgoing, "")
        for entry in process.first_line.split("|")[1:]:  # dialled|NUMBER RESULT|NUMBER RESULT|…
            number, _, text = entry.partition(" ")
            index = untrusted.digits(number)
            if index < len(outgoing):
                results[outgoing[index]] = untrusted.line(text, 200)
        return results

    answers = fleet.spread({name: hosts[name] for name in by_source}, dial_from, HOSTS) if by_source else {}
    by_host = (answer for answer in answers.values() if isinstance(answer, dict))  # an error gives no results
    return {conn: result for results in by_host for conn, result in results.items()}


def combine_results(trial: Trial, result: str | None) -> Trial:
    """Combine bash's `result` with SSH's `trial`. The result is `open`, an error, empty after a timeout, or None."""
    if result is None or "not found" in result:  # bash could not try it
        return trial
    if result == "open":
        return Trial(trial.conn, "tcp", trial.reason)
    if result == "":
        return Trial(trial.conn, "lost", f"no response in {DIAL_SECONDS:g} s")
    return Trial(trial.conn, "refused", result)


def trial_from_bash(conn: Connection, result: str | None) -> Trial:
    """Use bash's result alone, for a connection that is not tested with TLS."""
    trial = combine_results(Trial(conn, "unknown", "the host has no bash that can open connections"), result)
    return replace(trial, outcome="connected", reason="") if trial.outcome == "tcp" else trial
