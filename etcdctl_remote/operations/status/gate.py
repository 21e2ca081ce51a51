"""Ask the gate whether something may be done to a member now. Only observes."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from ...desired.inventory import reader
from ...errors import UsageError, none_reached, refuse_mistakes
from ...plan import may as gate
from ...plan.may import Act, Intent, Verdict
from ...plan.quorum_view import MemberView, QuorumView, quorum_view
from ..rollout.stability import settled
from ..session import Session


@dataclass(frozen=True)
class GateAnswer:
    """What was asked of the gate, what it saw, and what it said."""

    cluster: str
    act: Act
    nodes: tuple[str, ...]
    members: tuple[MemberView, ...]
    verdict: Verdict

    @property
    def free(self) -> bool:
        """Whether it may be done by whoever agrees to a plan: no refusal, and no risk that takes the name."""
        return not self.verdict.refusals and not self.verdict.named


def refuse_bad(path: Path, act: str, nodes: Sequence[str]) -> None:
    """Refuse an act that is none, and a question without a member; all at once."""
    wrong = []
    if act not in list(Act):
        wrong.append(UsageError(f"--act {act}", f"one of: {', '.join(Act)}"))
    names = [node.name for node in reader.load(path).nodes]
    if not nodes:
        wrong.append(
            UsageError(
                "--node is missing: which member?", f"one of: {', '.join(names)}, or a member's hex id"
            )
        )
    refuse_mistakes(wrong)


def may(session: Session, act: str, nodes: Sequence[str]) -> GateAnswer:
    """Look at everybody, links included, and ask.

    During an election nobody answers, so it would look as if nothing could be interrupted.
    """
    if not session.fleet.hosts:
        raise none_reached(session.unreachable)
    everybody = tuple(session.fleet.hosts)
    now = settled(lambda: session.observe(dials=everybody), len(session.cluster.nodes))
    wanted, on = Act(act), quorum_view(now)
    _refuse_strangers(session, on, nodes)
    verdict = gate.may([Intent(wanted, node) for node in nodes], now)
    return GateAnswer(session.cluster.name, wanted, tuple(nodes), on.members, verdict)


def _refuse_strangers(session: Session, on: QuorumView, nodes: Sequence[str]) -> None:
    """Refuse names that are neither a node's nor a member's: of those any answer would mislead."""
    known = {node.name for node in session.cluster.nodes} | {member.name for member in on.members}
    refuse_mistakes(
        UsageError(f"--node {node} is no node and no member", f"one of: {', '.join(sorted(known))}")
        for node in nodes
        if node not in known
    )
