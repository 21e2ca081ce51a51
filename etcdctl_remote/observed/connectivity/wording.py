"""Merge the causes that a test of the connections has found, and say what it has tested. Pure."""

from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace

from ...values.basis import UNCONFIRMED, Basis
from ...values.finding import Finding, Layer, Trait
from ...values.fix import Fix, by_hand
from ...values.groups import grouped
from ...values.quantities import join_words, pluralize
from ..diagnosis.remedies import OURS, Wording
from .attempt import Reach
from .cause import DATA_DIR
from .evidence import ConnectionEvidence
from .setup import Port


@dataclass(frozen=True)
class Connectivity:
    """What a test has seen, and the causes that it has found."""

    evidence: ConnectionEvidence
    causes: tuple[Finding, ...]
    wording: Wording = OURS  # how advice is phrased for this kind of installation

    @property
    def summary(self) -> str:
        """How many peer connections work, and what was not tested."""
        gaps = "; ".join(_describe_untested(self.evidence))
        tested = f"tested for a restart: {_count_working(self.evidence, Port.PEER)} work"
        return f"{tested}. Not tested: {gaps}" if gaps else tested

    def findings(self, causes: Iterable[Finding]) -> Iterator[Finding]:
        """Describe each of these causes once, with all its nodes and its whole fix."""
        groups = grouped(((cause.code, cause.topic, cause.fix), cause) for cause in causes).values()
        first_closed = next((group for group in groups if group[0].code == "client-port-closed"), None)
        for group in groups:
            if group is first_closed:  # one summary comes before the findings about closed client ports
                yield replace(_closed_ports(self.evidence), layer=group[0].layer)
            yield self._merged(group)

    def by_node(self, causes: Iterable[Finding]) -> dict[str, str]:
        """Describe these causes, grouped by node."""
        sentences = grouped((each.node, replace(self._merged([each]), label="").sentence) for each in causes)
        return {node: "; ".join(sentences[node]) for node in sorted(sentences)}

    def _merged(self, group: Sequence[Finding]) -> Finding:
        """Describe a cause that several nodes may share, in the words for the first node."""
        first, *rest = group
        basis = next((cause.basis for cause in group if cause.basis.is_decisive), Basis.INFERRED)
        same = f"It is the same on {join_words(cause.node for cause in rest)}" if rest else ""
        return replace(
            first,
            fix=self._with_restart(group),
            details=tuple(filter(None, (*first.details, same, "" if basis.is_decisive else UNCONFIRMED))),
            nodes=tuple(dict.fromkeys(cause.node for cause in group)),
            basis=basis,
            explains=frozenset().union(*(cause.explains for cause in group)),
        )

    def _with_restart(self, group: Sequence[Finding]) -> Fix:
        first, *rest = group
        if not first.has(Trait.NEEDS_RESTART) or first.fix.has_task("deploy"):
            return first.fix
        members = filter(None, (self.evidence.members.get(cause.node) for cause in group))
        can_restart = all(member.runs and first.topic != DATA_DIR for member in members)
        node = "" if rest else first.node
        return first.fix.then(self.wording.restart_edited(node) if can_restart else self.wording.start(node))


def _closed_ports(evidence: ConnectionEvidence) -> Finding:
    failed = [each.path for each in evidence.attempts if each.path.side is Port.CLIENT and each.is_blocked]
    reached = {each.path.target for each in evidence.attempts if each.works and each.is_from_client_elsewhere}
    closed = [path for path in failed if path.target not in reached] or failed
    targets = ", ".join(dict.fromkeys(path.target for path in closed))
    port = closed[0].url.port
    problem = (
        f"no other host of the cluster reaches port {port} of {targets}, so clients may not reach it either"
    )
    return Finding("client-port-closed", problem, by_hand(f"open port {port} for their addresses too"))


def without_cause(evidence: ConnectionEvidence, nodes: Collection[str]) -> Finding:
    """Say that no cause was found, what was tested, and what was not."""
    details = [f"Tested: {_describe_tested(evidence)}"]
    if gaps := list(_describe_untested(evidence)):
        details.append(f"Not tested: {'; '.join(gaps)}")
    problem = f"no certain cause was found for {join_words(nodes)}"
    return Finding("no-cause-found", problem, details=tuple(details), nodes=tuple(nodes), layer=Layer.WARNING)


def _describe_tested(evidence: ConnectionEvidence) -> str:
    files = f"the settings, ports and certificates of {join_words(evidence.members) or 'no member'}"
    return f"{files}; {_count_working(evidence, Port.PEER)} and {_count_working(evidence, Port.CLIENT)} work"


def _count_working(evidence: ConnectionEvidence, side: Port) -> str:
    attempts = [each for each in evidence.attempts if each.path.side is side]
    tried = [each for each in attempts if each.outcome is not Reach.UNTRIED]
    return f"{sum(each.works for each in tried)} of {pluralize(len(tried), f'new {side} connection')}"


def _describe_untested(evidence: ConnectionEvidence) -> Iterator[str]:
    yield from (f"{node}, because {why}" for node, why in evidence.untested.items())
    untried = (attempt for attempt in evidence.attempts if attempt.reply.outcome is Reach.UNTRIED)
    reasons = grouped((attempt.reply.detail, attempt.path.url) for attempt in untried)
    yield from (f"{join_words(urls)}, because {why}" for why, urls in reasons.items())
    anonymous_paths = (attempt.path for attempt in evidence.attempts if attempt.anonymous)
    if keyless := [path.source for path in anonymous_paths if path.side is Port.PEER]:
        yield f"TLS from {join_words(keyless)} to the peers, because its key was not available"
    for name, member in evidence.members.items():
        if unknown := [path for path, leaves in member.bundles.items() if not leaves]:
            yield f"the rules for {join_words(unknown)} on {name}, because this program cannot parse it"
    if without_ss := [name for name, member in evidence.members.items() if member.host.listeners is None]:
        yield f"the listeners on {join_words(without_ss)}, because ss is not installed"
