"""Give `status` the evidence (what systemd, etcd's log and the settings say) on members that do not serve. Only observes."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace

from ....engine.session.session import Session
from ....local.background import start_in_background
from ....observed.diagnosis.examine import LINES
from ....observed.diagnosis.remedies import runner_on
from ....observed.diagnosis.start_obstacles import fails_to_start
from ....observed.member.matching import member_of
from ....observed.state import ClusterState, HostState
from ....values.finding import Clue, Finding, Layer
from ....values.fix import NO_FIX, Fix
from . import gather
from .causes import cause_in, stored_alarms
from .clues import clues
from .excerpt import about_peer
from .gather import HostEvidence
from .undo import advise_undoing


@dataclass(frozen=True)
class StatusEvidence:
    """What was seen on the hosts of the members that do not serve, or miss a peer."""

    clues: Mapping[str, tuple[Clue, ...]] = field(default_factory=dict)
    causes: tuple[Finding, ...] = ()
    not_serving: Collection[str] = ()
    undoing: Mapping[str, Fix] = field(default_factory=dict)
    """By node, the fix if its start fails and no rule has one."""

    def added_to(self, findings: Sequence[Finding]) -> tuple[Finding, ...]:
        """Put each member's evidence into the first finding about it.

        A member that only waits for the others has no finding. The first one's evidence goes to the finding on why it waits.
        """
        named = {node for finding in findings for node in finding.nodes}
        waiting = [node for node in self.not_serving if node not in named]
        unused_clues = dict(self.clues)
        completed = []
        for finding in findings:
            nodes = [node for node in finding.nodes if node in unused_clues]
            if not nodes and _keeps_others_waiting(finding):
                nodes = [node for node in waiting if node in unused_clues]
            evidence = [unused_clues.pop(node) for node in nodes]
            completed.append(self._completed(finding, nodes[0], evidence[0]) if nodes else finding)
        return tuple(completed)

    def _completed(self, finding: Finding, node: str, evidence: Sequence[Clue]) -> Finding:
        if finding.nodes[:1] != (node,):
            return replace(finding, evidence=(Clue("seen on", node), *evidence))
        undoing = (
            self.undoing.get(node, NO_FIX)
            if (finding.code, len(finding.nodes)) == ("unhealthy", 1)
            else NO_FIX
        )
        return replace(finding, evidence=tuple(evidence), fix=finding.fix or undoing)


def _keeps_others_waiting(finding: Finding) -> bool:
    is_lost_quorum = finding.layer == Layer.MEMBER and finding.code == "no-quorum"
    return finding.layer in (Layer.IDENTITY, Layer.CONNECTION) or is_lost_quorum


def read_evidence(session: Session, state: ClusterState, suspects: Collection[str]) -> StatusEvidence:
    """Read all members, to compare the suspects with those that work. A host that fails meanwhile is left out."""

    def read(observed: HostState) -> HostEvidence:
        host = session.fleet.hosts[observed.node]
        setup = session.observer.member_setup(observed.node, observed)
        read_member = gather.read_failing if observed.node in suspects else gather.read_working
        member = read_member(host, observed, setup)
        if not any(member.flags):  # the flags in our unit's file; if there are any, they count
            return member
        with_unit_flags = replace(observed, unit=replace(observed.unit, flags=member.flags))
        return replace(member, setup=session.observer.member_setup(observed.node, with_unit_flags))

    installed = {name: host for name, host in state.hosts.items() if host.installed}
    reading_leader = start_in_background(_leaders_clues, session, state, suspects)
    members, _ = session.fleet.ask(installed, read, "read the evidence")
    of_leader = reading_leader.result()
    working = [member for name, member in members.items() if name not in suspects]
    by_node = {
        name: (*clues(member, working), *of_leader.get(name, ()))
        for name, member in members.items()
        if name in suspects
    }
    failing = [member for _, member in sorted(members.items()) if not member.observed.health.ok]
    undoing = {
        member.node: advise_undoing(member, working) for member in failing if fails_to_start(member.observed)
    }
    causes = (*filter(None, map(cause_in, failing)), *stored_alarms(state, failing))
    return StatusEvidence(by_node, causes, [member.node for member in failing], undoing)


def _leaders_clues(session: Session, state: ClusterState, suspects: Collection[str]) -> dict[str, list[Clue]]:
    """Read what the leader has logged of each suspect. A member does not notice what fails to reach it."""

    def read(leader: HostState) -> dict[str, list[Clue]]:
        journal = list(runner_on(leader).log(session.fleet.hosts[leader.node], LINES))
        by_node = {}
        for name in set(suspects).intersection(state.hosts) - {leader.node}:
            if member := member_of(session.cluster, state, session.cluster.node(name)):
                texts = about_peer(journal, member.id, state.hosts[name], leader.clock)
                by_node[name] = [Clue("leader says", text) for text in texts]
        return by_node

    leaders = {name: host for name, host in state.serving.items() if name == state.leader}
    answers, _ = session.fleet.ask(leaders, read, "read the leader's log")
    return next(iter(answers.values()), {})
