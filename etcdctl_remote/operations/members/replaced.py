"""What the journal tells of replacements by the same words: whether one was cut off, and whom it began to remove."""

from __future__ import annotations

import itertools
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from typing import Any

from ...desired.inventory.model import NodeSpec
from ...observed.state import ClusterState, Data
from ...plan.board import board
from ...plan.entries import Entry
from ..rollout.begun import Begun, of_start, settled
from ..rollout.membership import Target
from ..session import Session


@dataclass(frozen=True)
class Past:
    """The runs of the same words before this one."""

    known: bool = False
    """Whether any of them took a step."""
    cut_off: bool = False
    """Whether one did that has not ended well, and that no later run has settled."""
    removed: frozenset[int] = frozenset()
    """Whom such runs began to remove."""


def past(noted: Iterable[Entry], mine: str, name: str, by: str) -> Past:
    """Read it from the journal's entries; `mine` is the run that asks."""
    asked = Begun("", "replace-node", {"name": name, "with": by})
    starts: dict[str, Mapping[str, Any]] = {}
    runs: set[str] = set()
    removed: dict[str, set[int]] = {}
    known = False
    for entry in noted:
        run, event = str(entry.get("run")), entry.get("event")
        if event == "start" and run != mine:
            starts[run] = entry
            begins = of_start(entry)
            runs |= {run} if begins and replace(begins, at="") == asked else set()
        elif event == "step" and run in runs:
            known = True
            going = entry.get("removes")
            removed.setdefault(run, set()).update([int(going, 16)] if going else [])
        elif event == "end" and entry.get("exit") == 0 and settled(asked, starts.get(run, {})):
            removed.clear()
    return Past(known, bool(removed), frozenset(itertools.chain.from_iterable(removed.values())))


def past_of(session: Session, name: str, by: str) -> Past:
    """Read it from the cluster's journal."""
    mine = session.journal.run if session.journal else ""
    return past(session.past(), mine, name, by)


def came(now: ClusterState, old: Target, new: NodeSpec, before: Past) -> bool:
    """Whether the member of the new node is there for this: a run that was cut off brought it.

    On the same host it is another one than those that were removed, and is well.
    """
    if old.node is None or old.node.name != new.name:
        return before.cut_off
    member, host = old.member, now.hosts.get(new.name)
    if member is None or host is None or not before.removed or member.id in before.removed:
        return False
    well = host.serving and host.data is Data.MEMBER and host.member_id == member.id and not member.learner
    return well and not any(each.corrupt for each in board(now).members if each.name == old.name)
