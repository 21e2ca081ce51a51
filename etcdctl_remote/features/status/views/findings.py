"""The findings of `status`, each as a block: the problem, the evidence, and the fix."""

import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace

from ....console.terminal.clean import one_line
from ....console.terminal.commands import Commands
from ....console.terminal.lines import cell_width, wrap_line
from ....console.terminal.style import Paint
from ....values.commands import TaskCall
from ....values.finding import Clue, Finding
from ....values.fix import Fix, FixStep

TEXT_COLUMN = 16  # the column in which the texts of a block begin
_DISTINCTIVE_LABELS = ("etcd says", "unit sets", "differs")
"""Findings share a block only if their evidence with these labels is the same. Other evidence may differ."""


@dataclass(frozen=True)
class Block:
    """A finding on one or more hosts."""

    finding: Finding
    nodes: tuple[str, ...]
    fixes: tuple[Fix, ...]
    """The fix of each node. There is only one if they are equal, that is, if the fix does not name its node."""

    @property
    def sentences(self) -> list[str]:
        return [one_line(text) for text in (self.finding.headline, *self.finding.details)]

    @property
    def evidence(self) -> list[Clue]:
        """The clues that the problem does not state. They repeat the finding's own lines of the log."""
        clues = self.finding.evidence or (Clue("etcd says", line) for line in self.finding.log)
        return [clue for clue in clues if clue.label != "differs" or not self.finding.states(clue)]


@dataclass(frozen=True)
class Blocks:
    """All findings. A task is spelled out only where it is first advised."""

    blocks: tuple[Block, ...]
    commands: Commands = field(default_factory=Commands)
    """Adds `-i` to the commands before their lines are wrapped."""

    def text(self, paint: Paint, width: int | None = None) -> str:
        advised: set[TaskCall] = set()
        return "\n".join(line for block in self.blocks for line in self._lines(block, advised, paint, width))

    def _lines(self, block: Block, advised: set[TaskCall], paint: Paint, width: int | None) -> Iterator[str]:
        add_flag = self.commands.with_inventory
        heading, *details = map(add_flag, block.sentences)
        yield ""
        yield from (paint(line, "yellow") for line in _wrap_outside_commands(f"→ {heading}", width, indent=2))
        for detail in details:
            yield from _wrap_outside_commands(f"  {detail}", width, indent=2)
        unnamed = [
            node for node in block.nodes if not _node_pattern([node]).search(block.finding.description)
        ]
        rows = [("same on", ", ".join(unnamed))] if unnamed and len(block.nodes) > 1 else []
        rows += ((clue.label, clue.text) for clue in block.evidence)
        rows += ((label, add_flag(one_line(text))) for label, text in _fix_rows(block.fixes, advised))
        yield from labelled_lines(rows, paint, width)


def blocks_of(findings: Iterable[Finding]) -> Blocks:
    """Make one block of the findings that differ only in their host, and in numbers such as its address."""
    merged: dict[tuple[str, ...], Block] = {}
    for finding in findings:
        block = Block(finding, finding.nodes, (finding.fix,) if finding.fix else ())
        key = _merge_key(block)
        # A block merges across nodes only: a second finding of the same node gets a key of its own.
        if key in merged and not set(block.nodes).isdisjoint(merged[key].nodes):
            key += (finding.description,)
        first = merged.setdefault(key, block)
        nodes = tuple(dict.fromkeys((*first.nodes, *block.nodes)))
        merged[key] = replace(first, nodes=nodes, fixes=tuple(dict.fromkeys((*first.fixes, *block.fixes))))
    return Blocks(tuple(merged.values()))


def _merge_key(block: Block) -> tuple[str, ...]:
    clues = [clue.text for clue in block.evidence if clue.label in _DISTINCTIVE_LABELS]
    symptoms = [_without_numbers(_without_host(text, block.nodes)) for text in (*block.sentences, *clues)]
    steps = (_without_host(step.clause(before=None), block.nodes) for step in block.finding.fix.steps)
    return (block.finding.code, *symptoms, "fix", *steps)


def findings_document(blocks: Blocks) -> list[dict[str, object]]:
    return [
        {
            "code": block.finding.code,
            "nodes": list(block.nodes),
            "basis": str(block.finding.basis),
            "problem": ". ".join(block.sentences),
            "evidence": [vars(clue) for clue in block.evidence],
            "fixes": [one_line(str(fix)) for fix in block.fixes],
        }
        for block in blocks.blocks
    ]


def _fix_rows(fixes: Sequence[Fix], advised: set[TaskCall]) -> Iterator[tuple[str, str]]:
    """Give each step a label and a text. The fixes differ only in their node, so a later one adds only what it runs."""
    merged: list[FixStep] = []
    for first, *later in zip(*(fix.steps for fix in fixes), strict=True):
        merged += dict.fromkeys((first, *(step for step in later if step.verb == "run")))
    for number, step in enumerate(_unless_advised(step, advised) for step in merged):
        lead = str(step.joint) if number and step.joint else "fix"
        if step.condition or not step.verb:
            yield lead, step.clause(before=None)
        else:
            yield step.verb if lead == "fix" else f"{lead} {step.verb}", step.text


def _unless_advised(step: FixStep, advised: set[TaskCall]) -> FixStep:
    """Shorten a task that was shown before. A shell command stays: it may be for another host."""
    if not isinstance(step.action, TaskCall):
        return step
    is_repeated = step.action in advised
    advised.add(step.action)
    return replace(step, action=f"{step.action.task} (as above)") if is_repeated else step


def _without_host(text: str, nodes: Sequence[str]) -> str:
    return _node_pattern(nodes).sub("#", text) if nodes else text


def _node_pattern(nodes: Sequence[str]) -> re.Pattern[str]:
    return re.compile(rf"(?<![\w-])(?:{'|'.join(map(re.escape, nodes))})(?![\w-])")


def _without_numbers(text: str) -> str:
    """Replace IDs, addresses and counts with `#`."""
    return re.sub(r"\b[0-9a-f]{12,16}\b|\b[0-9]+(?:\.[0-9]+){3}\b|[0-9]+ times?", "#", text)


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
