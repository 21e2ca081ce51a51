"""Dial from a node by its own bash: where SSH may not, does not say why it could not, or takes too long."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from dataclasses import replace

from .. import scripts, untrusted
from ..remote.fleet import HOSTS, Fleet
from ..remote.host import Command, Host
from .connections import DIAL_SECONDS, Connection, Trial

LIFE = 30
"""Seconds after which the connections end, whatever became of us."""


def look_again(
    fleet: Fleet, hosts: Mapping[str, Host], trials: Sequence[Trial], stack: ExitStack
) -> list[Trial]:
    """Dial what failed, or what sshd forbids, once more by the node's own bash: it tells why."""
    again = [trial.way for trial in trials if trial.outcome in ("refused", "unknown")]
    seen = dial(fleet, hosts, again, stack)
    return [judge(trial, seen.get(trial.way)) for trial in trials]


def dial(
    fleet: Fleet, hosts: Mapping[str, Host], ways: Sequence[Connection], stack: ExitStack
) -> dict[Connection, str]:
    """Try these ways, all at once; what bash said of each, empty where it was still trying when its time was up.

    The connections stay open as long as `stack`. Of hosts without bash nothing is told.
    """
    by_source: dict[str, list[Connection]] = {}
    for way in ways:
        by_source.setdefault(way.source, []).append(way)

    def look(host: Host) -> dict[Connection, str]:
        own = by_source[host.name]
        args = [f"{number} {way.host} {way.port}" for number, way in enumerate(own)]
        limit = f"{DIAL_SECONDS + 1:.0f}"
        words = (str(LIFE), limit, *args)
        held = host.hold(
            Command(scripts.load("preflight/dial"), words, about="dial", root=False, writes=False, timeout=10)
        )
        stack.callback(held.close)
        said = dict.fromkeys(own, "")
        for entry in held.first_line.split("|")[1:]:
            number, _, text = entry.partition(" ")
            said |= {way: untrusted.line(text, 200) for way in own[untrusted.digits(number) :][:1]}
        return said

    found = fleet.spread({name: hosts[name] for name in by_source}, look, HOSTS) if by_source else {}
    return {
        way: text for answer in found.values() if isinstance(answer, dict) for way, text in answer.items()
    }


def judge(trial: Trial, said: str | None) -> Trial:
    """Put what bash said beside what SSH said. Empty: it was still trying when its time was up."""
    if said is None or "not found" in said:
        return trial
    if said == "open":
        return Trial(trial.way, "tcp", trial.seen)
    if said == "":
        return Trial(trial.way, "lost", f"no answer in {DIAL_SECONDS:g} s")
    return Trial(trial.way, "refused", said)


def connected(way: Connection, said: str | None) -> Trial:
    """Take bash's word for it: no TLS was meant to be tried."""
    trial = judge(Trial(way, "unknown", "it has no bash that dials"), said)
    return replace(trial, outcome="connected", seen="") if trial.outcome == "tcp" else trial
