"""Ask the gate (the safety check before a step) whether members may be stopped, restarted or the like now.

Only a trial start shows whether an edited unit works. It disturbs no member, and leaves nothing on the host.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from ...desired.inventory import reader
from ...engine.installation.choice import installation_of
from ...engine.rollout.stability import observe_stable
from ...engine.session.session import Session
from ...errors import Refused, UsageError, refuse_mistakes
from ...observed.diagnosis.member_lists import describe_wrong_lists
from ...observed.health import MemberView
from ...observed.state import ClusterState
from ...plan import conditions
from ...plan import quorum_gate as gate
from ...plan.journal import operator
from ...plan.quorum_gate import Act, Intent, Verdict
from ...plan.quorum_view import QuorumView, quorum_view
from ...plan.step import Step, ignore_progress
from ...remote.lock import beside
from ...values.codes import Coded
from ...values.finding import Finding
from ...values.fix import by_hand
from ..clients.last_endpoint import last_endpoints


@dataclass(frozen=True)
class GateAnswer:
    """What was asked of the gate, what it saw, and what it said."""

    act: Act
    nodes: tuple[str, ...]
    members: tuple[MemberView, ...]
    verdict: Verdict

    @property
    def word(self) -> str:
        """`yes`, `no`, or `confirm` if a risk requires the cluster's name."""
        if self.verdict.refusals:
            return "no"
        return "confirm" if self.verdict.severe else "yes"


def refuse_bad_arguments(path: Path, act: str, nodes: Sequence[str]) -> None:
    """Refuse an unknown action and a missing --node, both in one error."""
    mistakes = []
    if act not in list(Act):
        mistakes.append(UsageError(f"--act {act}: unknown action", f"use one of: {', '.join(Act)}"))
    names = [node.name for node in reader.load(path).nodes]
    if not nodes:
        mistakes.append(
            UsageError("--node is missing", f"use one of: {', '.join(names)}, or a member's hex id")
        )
    refuse_mistakes(mistakes)


def may(session: Session, act: str, nodes: Sequence[str]) -> GateAnswer:
    """Observe all members and their links, and ask the gate.

    Wait for an election to end first: no member responds during one, so any action would look harmless.
    """
    session.require_a_host()
    everyone = tuple(session.fleet.hosts)
    state = observe_stable(session, dials=everyone)  # `dials`: whose links to peers are tested
    state = session.observer.with_unusable(state)  # adds the certificate files that etcd could not load
    action = Act(act)
    view = quorum_view(state)
    _refuse_unknown(session, view, nodes)
    verdict = gate.may([Intent(action, node) for node in nodes], state)
    refusals = verdict.refusals
    if action in (Act.STOP, Act.RESTART):
        obstacles = (conditions.would_start(node)(state) for node in nodes)  # None: that member would start
        refusals = (*refusals, *(Coded("needs-repair", why) for why in obstacles if why))
        cutting_off = last_endpoints(session, set(nodes)).values()
        refusals = (*refusals, *(Coded("last-endpoint", why) for why in cutting_off))
        refusals = refusals or tuple(_failed_trials(session, state, nodes))
    if action in (Act.REMOVE, Act.PROMOTE) and (wrong := describe_wrong_lists(state)):
        refusals = (*refusals, wrong.sentence)
    return GateAnswer(action, tuple(nodes), view.members, replace(verdict, refusals=refusals))


def _failed_trials(session: Session, state: ClusterState, nodes: Sequence[str]) -> Iterator[Coded]:
    """Run the trials of a restart. Without the lock, they run only on hosts where no other task is at work."""
    healthy = [name for name, host in state.hosts.items() if name in nodes and host.health.ok]
    stages = installation_of(session).restart_trials(state, healthy)
    trials = {step.host: step for stage in stages for step in stage.steps}
    fleet = beside(session.fleet, f"a trial by {operator()}", all_writes=True)

    def run(trial: Step) -> str | None:
        return trial.run(fleet.hosts[trial.host], ignore_progress)

    remarks, failures = fleet.ask(trials, run, "try the next start")
    for name, remark in remarks.items():
        if remark:
            session.ui.warn(f"{name}: {remark}")
    for problem in failures.values():
        code = "needs-repair" if problem.code == Refused.code else problem.code
        yield Finding(code, problem.message, by_hand(problem.hint)).sentence


def _refuse_unknown(session: Session, view: QuorumView, nodes: Sequence[str]) -> None:
    """Refuse names that are neither a node nor a member. Any answer about them would mislead."""
    valid_names = {node.name for node in session.cluster.nodes} | {member.name for member in view.members}
    refuse_mistakes(
        UsageError(
            f"--node {node} is neither a node nor a member", f"use one of: {', '.join(sorted(valid_names))}"
        )
        for node in nodes
        if node not in valid_names
    )
