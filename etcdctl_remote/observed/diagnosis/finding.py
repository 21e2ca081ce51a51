"""One thing that `status` has found, and which of all findings it shows. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass
from enum import IntEnum, auto

from ...values.codes import Coded
from ..basis import Basis

ABOUT_DATA = ("data-lost", "disk-unmounted", "wrong-data", "cloned-host", "first-identity")
"""The codes that say that a member must not start with the data that it has."""
_SYMPTOMS = ("unhealthy", "needs-repair", "never-started", "told-to-stop", "no-cause-found")
"""The codes of findings that are dropped as mere consequences if systemd cannot run that node's etcd."""


class Layer(IntEnum):
    """The parts of the report, in the order in which they are shown."""

    DATA = auto()
    WRITES = auto()
    """Members that take no writes, or keep being stopped."""
    UNFINISHED = auto()
    INSTALLATION = auto()
    SYSTEMD = auto()
    CONNECTION = auto()
    MEMBER = auto()
    WARNING = auto()


@dataclass(frozen=True)
class Clue:
    """One line of evidence."""

    label: str
    text: str


@dataclass(frozen=True)
class StatusFinding:
    """A problem with its fix, and what was seen."""

    advice: Coded
    layer: Layer
    basis: Basis
    nodes: tuple[str, ...] = ()
    """The nodes that it is about; none if it concerns the whole cluster."""
    evidence: tuple[Clue, ...] = ()

    @property
    def sentence(self) -> Coded:
        new = [f"{clue.label}: {clue.text}" for clue in self.evidence if clue.text not in self.advice]
        return self.advice.with_text(f"{self.advice}. Seen: {'; '.join(new)}") if new else self.advice


def seen_findings(layer: Layer, advice: Iterable[Coded], *nodes: str) -> list[StatusFinding]:
    """Make findings of advice that rests on what was observed."""
    return [StatusFinding(line, layer, Basis.SEEN, nodes) for line in advice]


def select(findings: Sequence[StatusFinding]) -> tuple[StatusFinding, ...]:
    """Drop what is dangerous, repeated or only a consequence, and order the rest. Advice on data always stays."""
    safe = _without_unsafe_advice(findings)
    return tuple(sorted(_without_consequences(list(dict.fromkeys(safe))), key=lambda finding: finding.layer))


def _without_unsafe_advice(findings: Sequence[StatusFinding]) -> list[StatusFinding]:
    """Drop the advice on making systemd run a member that lacks its data: our unit refuses that start on purpose."""
    without_data = _nodes(finding for finding in findings if _concerns_data(finding))
    return [
        finding
        for finding in findings
        if finding.layer is not Layer.SYSTEMD or not _is_about(finding, without_data)
    ]


def _without_consequences(findings: Sequence[StatusFinding]) -> list[StatusFinding]:
    not_run = _nodes(finding for finding in findings if finding.layer is Layer.SYSTEMD)  # systemd fails there

    def is_consequence(finding: StatusFinding) -> bool:
        is_symptom = finding.layer is not Layer.SYSTEMD and finding.advice.code in _SYMPTOMS
        return is_symptom and _is_about(finding, not_run)

    return [finding for finding in findings if not is_consequence(finding)]


def _concerns_data(finding: StatusFinding) -> bool:
    return finding.layer is Layer.DATA or finding.advice.code in ABOUT_DATA


def _nodes(findings: Iterable[StatusFinding]) -> set[str]:
    return {node for finding in findings for node in finding.nodes}


def _is_about(finding: StatusFinding, nodes: Collection[str]) -> bool:
    return bool(finding.nodes) and all(node in nodes for node in finding.nodes)
