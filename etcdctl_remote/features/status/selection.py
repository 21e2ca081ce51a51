"""Choose which findings `status` shows. No rule asks what another has found: each only names its consequences. Pure."""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace

from ...values.finding import ANY_MEMBER_FAULT, ANY_NODE, Finding, Layer
from ...values.groups import grouped

ABOUT_DATA = ("data-lost", "disk-unmounted", "wrong-data", "cloned-host", "first-identity")
"""The codes that say that a member must not start with the data that it has."""
EXPLAINED_OUTAGE = Finding("no-quorum", "there is no quorum until that is corrected", layer=Layer.WARNING)
"""A lost quorum whose cause is shown. It has no fix of its own, but scripts need its code."""


def select(findings: Iterable[Finding]) -> tuple[Finding, ...]:
    """Drop what is dangerous, only a consequence, or repeated, and order the rest. `Layer.DATA` always stays."""
    safe = _without_unsafe_advice(sorted(findings, key=lambda finding: finding.layer))
    distinct = _merged(_first_of_each_topic(_without_consequences(_without_weaker(safe))))
    return tuple(sorted(distinct, key=lambda finding: finding.layer))


def _without_unsafe_advice(findings: Sequence[Finding]) -> list[Finding]:
    """Drop the advice on making systemd run a member that lacks its data: our unit refuses that start on purpose."""
    on_data = (finding for finding in findings if finding.layer is Layer.DATA or finding.code in ABOUT_DATA)
    held_back = {node for finding in on_data for node in finding.nodes}
    return [
        finding
        for finding in findings
        if finding.layer is not Layer.SYSTEMD or held_back.isdisjoint(finding.nodes)
    ]


def _without_weaker(findings: Sequence[Finding]) -> list[Finding]:
    proven = (finding for finding in findings if finding.basis.is_decisive)
    found = {(node, finding.code) for finding in proven for node in (ANY_NODE, *finding.nodes)}
    return [each for each in findings if each.layer is Layer.DATA or found.isdisjoint(each.yields_to)]


def _without_consequences(findings: Sequence[Finding]) -> Iterator[Finding]:
    # Behind a bad certificate, members may keep a quorum over their open connections, and only fail to answer us.
    is_outage_proven = any(
        finding.layer is Layer.CONNECTION and (ANY_NODE, EXPLAINED_OUTAGE.code) in finding.explains
        for finding in findings
    )
    for finding in findings:
        if finding.layer is Layer.DATA or not _is_explained(finding, findings):
            yield finding
        elif finding.code == EXPLAINED_OUTAGE.code and is_outage_proven:
            yield replace(EXPLAINED_OUTAGE, details=finding.details)


def _is_explained(finding: Finding, findings: Sequence[Finding]) -> bool:
    """Whether others explain it on all its nodes. An inference explains nothing, and only warnings their own layer."""
    codes = (finding.code, ANY_MEMBER_FAULT) if finding.layer is Layer.MEMBER else (finding.code,)
    others = (other for other in findings if other.layer is not finding.layer or other.layer is Layer.WARNING)
    causes = (other for other in others if other.basis.is_decisive)
    nodes = {node for cause in causes for node, code in cause.explains if code in codes}
    return ANY_NODE in nodes or (bool(finding.nodes) and nodes.issuperset(finding.nodes))


def _first_of_each_topic(findings: Iterable[Finding]) -> Iterator[Finding]:
    shown: set[tuple[str, str]] = set()
    for finding in findings:
        topics = {(node, finding.topic) for node in finding.nodes if finding.topic}
        if finding.layer is Layer.DATA or not (topics and shown.issuperset(topics)):
            yield finding
        shown |= topics


def _merged(findings: Iterable[Finding]) -> Iterator[Finding]:
    """Make one finding of those that say the same about several nodes."""
    for same in grouped((finding.sentence, finding) for finding in findings).values():
        yield replace(same[0], nodes=tuple(dict.fromkeys(node for each in same for node in each.nodes)))
