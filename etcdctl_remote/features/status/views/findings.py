"""The findings of `status`, each as a block: the problem, the evidence, and the fix."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace

from ....console.terminal.clean import one_line
from ....console.terminal.commands import Commands
from ....console.terminal.lines import cell_width, wrap_line
from ....console.terminal.style import Paint
from ....observed.diagnosis.finding import Clue, StatusFinding
from ....observed.diagnosis.log_reader import QUOTATION
from . import fix_steps

TEXT_COLUMN = 16  # the column in which the texts of a block begin
_DISTINCTIVE_LABELS = ("etcd says", "unit sets", "differs")
"""Findings share a block only if their evidence with these labels is the same. Other evidence may differ."""


@dataclass(frozen=True)
class Block:
    """A finding on one or more hosts."""

    finding: StatusFinding
    nodes: tuple[str, ...]
    problem: str
    evidence: tuple[Clue, ...]
    fixes: tuple[str, ...]
    """The fix of each node. There is only one if they are equal, that is, if the fix does not name its node."""


@dataclass(frozen=True)
class Blocks:
    """All findings. A command is spelled out only where it is first advised."""

    blocks: tuple[Block, ...]
    commands: Commands = field(default_factory=Commands)
    """Adds `-i` to the commands before their lines are wrapped."""

    def text(self, paint: Paint, width: int | None = None) -> str:
        advised: set[str] = set()  # the commands shown so far
        blocks = (self._with_inventory(block) for block in self.blocks)
        return "\n".join(line for block in blocks for line in _lines(block, advised, paint, width))

    def _with_inventory(self, block: Block) -> Block:
        add_flag = self.commands.with_inventory
        return replace(block, problem=add_flag(block.problem), fixes=tuple(map(add_flag, block.fixes)))


def blocks_of(findings: Iterable[StatusFinding]) -> Blocks:
    """Make one block of the findings that differ only in their host, and in numbers such as its address."""
    merged: dict[tuple[str, ...], Block] = {}
    for block in map(_block, findings):
        key = _merge_key(block)
        # A block merges across nodes only: a second finding of the same node gets a key of its own.
        if key in merged and not set(block.nodes).isdisjoint(merged[key].nodes):
            key += (block.problem,)
        first = merged.setdefault(key, block)
        nodes = tuple(dict.fromkeys((*first.nodes, *block.nodes)))
        merged[key] = replace(first, nodes=nodes, fixes=tuple(dict.fromkeys((*first.fixes, *block.fixes))))
    return Blocks(tuple(merged.values()))


def _merge_key(block: Block) -> tuple[str, ...]:
    clues = [clue.text for clue in block.evidence if clue.label in _DISTINCTIVE_LABELS]
    symptoms = [_without_numbers(_without_host(text, block.nodes)) for text in (block.problem, *clues)]
    fixes = [_without_host(fix, block.nodes) for fix in block.fixes]
    return (block.finding.advice.code, *symptoms, *fixes)


def findings_document(blocks: Blocks) -> list[dict[str, object]]:
    return [
        {
            "code": block.finding.advice.code,
            "nodes": list(block.nodes),
            "basis": str(block.finding.basis),
            "problem": block.problem,
            "evidence": [vars(clue) for clue in block.evidence],
            "fixes": list(block.fixes),
        }
        for block in blocks.blocks
    ]


def _block(finding: StatusFinding) -> Block:
    """Make a finding's block. Log lines quoted in the problem are dropped if there is evidence, which repeats them."""
    problem, fix = fix_steps.problem_and_fix(finding.advice)
    if finding.evidence:
        problem = QUOTATION.sub("", problem)
    fixes = (one_line(fix),) if fix else ()
    # Leave out a "differs" clue that the problem already states.
    evidence = tuple(clue for clue in finding.evidence if clue.label != "differs" or clue.text not in problem)
    return Block(finding, finding.nodes, one_line(problem), evidence, fixes)


def _without_host(text: str, nodes: Sequence[str]) -> str:
    return _node_pattern(nodes).sub("#", text) if nodes else text


def _node_pattern(nodes: Sequence[str]) -> re.Pattern[str]:
    return re.compile(rf"(?<![\w-])(?:{'|'.join(map(re.escape, nodes))})(?![\w-])")


def _without_numbers(text: str) -> str:
    """Replace IDs, addresses and counts with `#`."""
    return re.sub(r"\b[0-9a-f]{12,16}\b|\b[0-9]+(?:\.[0-9]+){3}\b|[0-9]+ times?", "#", text)


def _lines(block: Block, advised: set[str], paint: Paint, width: int | None) -> Iterator[str]:
    heading, *details = fix_steps.sentences(block.problem)
    unnamed = [node for node in block.nodes if not _node_pattern([node]).search(block.problem)]
    yield ""
    yield from (paint(line, "yellow") for line in _wrap_outside_commands(f"→ {heading}", width, indent=2))
    for detail in details:
        yield from _wrap_outside_commands(f"  {detail}", width, indent=2)
    rows = [("same on", ", ".join(unnamed))] if unnamed and len(block.nodes) > 1 else []
    rows += ((clue.label, clue.text) for clue in block.evidence)
    rows += fix_steps.rows(block.fixes, advised)
    yield from labelled_lines(rows, paint, width)


def labelled_lines(rows: Iterable[tuple[str, str]], paint: Paint, width: int | None) -> Iterator[str]:
    """Put each text behind its label. A label that repeats the previous one is left out, except before a command."""
    previous_label = ""
    for label, text in rows:
        first, *rest = _wrap_outside_commands(text, width and width - TEXT_COLUMN, indent=0)
        shown_label = "" if label == previous_label and not text.startswith("`") else label
        if width and cell_width(first) > width - TEXT_COLUMN:  # a command, which is never broken
            if shown_label:
                yield f"  {paint(shown_label, 'dim')}"
            yield f"    {first}"
        else:
            padding = " " * (TEXT_COLUMN - 2 - len(shown_label))
            yield f"  {paint(shown_label, 'dim')}{padding}{first}"
        yield from (" " * TEXT_COLUMN + line for line in rest)
        previous_label = label


def _wrap_outside_commands(text: str, width: int | None, indent: int) -> list[str]:
    """Wrap a text, but never inside a command. A quotation may be wrapped, because it can be longer than a line."""
    if width is None:
        return [text]
    # `wrap_line` keeps quoted text together, so private-use characters stand in for the quotes meanwhile.
    unquoted = text.translate({ord('"'): "\ue000", ord("'"): "\ue001"})
    return [line.translate({0xE000: '"', 0xE001: "'"}) for line in wrap_line(unquoted, width, indent)]
