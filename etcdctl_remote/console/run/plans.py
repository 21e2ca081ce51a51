"""The plan, as text and as a document: what `plan`, a dry run and the question (the request for confirmation) show.

`width` is None for a pipe or a file. A *risk* is something that the plan's safety checks accept, such as an outage. The
*dangers* are the severe risks and the plan's own dangers: for them, the operator must type the cluster's name.
"""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from ...plan.permit import dangers, risks
from ...plan.quorum_gate import Risk
from ...plan.step import Plan, Stage, Step
from ...plan.traits import ShowsDiff, ShowsList, diff_of
from ...values.dangers import Purpose, allow_flags, circumstances
from ...values.quantities import pluralize
from ..terminal.clean import clean, one_line
from ..terminal.lines import wrap_line
from ..terminal.style import Paint, plain
from .copies import copies_document, copies_table
from .diff_words import NEW_FILE_HUNK, changed_lines, step_in_words

MAX_SHORT_DIFF_LINES = 12
"""The question shows a diff with up to this many changed lines. For a longer one it shows only the counts."""

MAX_LISTED_LINES = 30
"""The question shows this many lines of a step's list, such as keys."""

MAX_UNFOLDED_STAGES = 6
"""With more stages than this, a terminal shows a repeated stage as one line."""

HOW_TO_CONFIRM = "before it runs this plan, the task asks for the cluster's name"

_STYLES = {"+": "green", "-": "red", "@": "cyan"}
_CERTIFICATE_DIRECTORY = "[0-9a-f]{16}"  # the name of a set of certificates, which differs by host


@dataclass(frozen=True)
class PlanView:
    """A plan to be shown. Without `diffs`, a terminal gets the changes in words, and a pipe gets only short diffs."""

    plan: Plan
    diffs: bool = True
    explains_confirm: bool = False
    """Whether to say how a dangerous plan is confirmed. Only a dry run without --confirm needs that."""
    lists_codes: bool = False
    """Whether to name the codes that a script must allow, as a dry run does."""

    def text(self, paint: Paint = plain, width: int | None = None) -> str:
        """Render the plan, with warnings of what can be lost at the end.

        On a terminal the notes follow the steps, so that they do not scroll away.
        """
        brief = bool(width) and not self.diffs  # a terminal without --diff
        stages = [stage for stage in self.plan.stages if stage.steps]
        repeated = find_repeats(stages) if brief and len(stages) > MAX_UNFOLDED_STAGES else {}
        hides_steps = bool(repeated) or any(map(self._shows_only_title, stages))
        title = paint(one_line(self.plan.title), "bold")
        steps = [*self._stages(stages, repeated, paint, width), summary(self.plan)]
        notes = list(self._notes(paint, brief=brief, hides_steps=hides_steps))
        copies = [copies_table(self.plan.copies).text(paint, width)] if self.plan.copies else []
        lines = [title, *steps, *copies, *notes] if width else [title, *copies, *notes, *steps]
        if warnings := losses(self.plan):
            lines.append("")
            lines += [paint(f"warning: {one_line(warning)}", "red") for warning in warnings]
        return "\n".join(lines)

    def _notes(self, paint: Paint, *, brief: bool, hides_steps: bool) -> Iterator[str]:
        notes = _plain_notes(self.plan)
        if self.explains_confirm and dangers(self.plan):
            notes.append(HOW_TO_CONFIRM)
        if self.lists_codes and (codes := circumstances(self.plan.dangers)):
            notes.append(f"without a terminal, this plan needs {allow_flags(codes)}")
        details = {note.text for note in self.plan.without_repeated_notes().notes_of("detail")}
        visible_notes = [note for note in notes if not (brief and note in details)]
        yield from (paint(f"note: {one_line(note)}", "yellow") for note in visible_notes)
        if hidden_count := len(notes) - len(visible_notes):
            yield paint(f"--diff shows every step, and {pluralize(hidden_count, 'more note')}", "dim")
        elif hides_steps:
            yield paint("--diff shows every step", "dim")

    def _stages(
        self, stages: list[Stage], repeated: dict[int, int], paint: Paint, width: int | None
    ) -> Iterator[str]:
        for number, stage in enumerate(stages, 1):
            heading = paint(f"{number}. {one_line(stage.title)}", "bold")
            if self._shows_only_title(stage):
                yield f"{heading} ({paint(' '.join(stage.hosts), 'cyan')})"
            elif number in repeated:
                yield f"{heading} {paint(f'(like {repeated[number]})', 'dim')}"
            else:
                yield from ("", heading, *self._stage(stage, paint, width))
        if stages:
            yield ""

    def _shows_only_title(self, stage: Stage) -> bool:
        """Whether the stage is `outlined`, which means that its title says enough, and changes no setting."""
        if self.diffs or not stage.outlined:
            return False
        return not any(list(step_in_words(step)) for step in stage.steps)

    def _stage(self, stage: Stage, paint: Paint, width: int | None) -> Iterator[str]:
        """Render equal steps of several hosts as one line, in the order of their first mention.

        Steps are equal if their titles are, and also their diffs. Where a diff is not shown, only its number of
        lines counts, so files that differ only in the node's own address share one line.
        """
        hosts_by_change: dict[tuple[str, str, str], list[str]] = {}
        for step in stage.steps:
            size, details = self._size_and_details(step, width)
            hosts_by_change.setdefault((one_line(str(step)), size, clean(details)), []).append(step.host)
        names = {change: " ".join(dict.fromkeys(hosts)) for change, hosts in hosts_by_change.items()}
        names_width = max(map(len, names.values()))
        for (title, size, diff), host_names in names.items():
            description = f"{title}  {paint(size, 'dim')}".rstrip()
            if width and names_width > width // 3:  # long names get a line of their own
                yield from wrap_line(f"   {paint(host_names, 'cyan')}", width, indent=3)
                yield from wrap_line(f"     {description}", width, indent=5)
            else:
                row = f"   {paint(host_names.ljust(names_width), 'cyan')}  {description}"
                yield from wrap_line(row, width, indent=names_width + 5) if width else [row]
            yield from (f"       {paint(line, _STYLES.get(line[:1], 'dim'))}" for line in diff.splitlines())

    def _size_and_details(self, step: Step, width: int | None) -> tuple[str, str]:
        """Return the counts of changed lines that stand beside a step, and the text that stands below it."""
        if isinstance(step, ShowsList):
            return "", step.diff if self.diffs else _first_lines(step.diff.splitlines())
        if not isinstance(step, ShowsDiff):
            return "", ""
        size = count_changes(step.diff)
        if self.diffs:
            return size, step.diff
        if not _edits_a_file(step.diff):  # the length of a new file tells nothing
            return "", ""
        if width:
            words = "\n".join(step_in_words(step))
            return ("", words) if words else (size, "")
        is_short = len(changed_lines(step.diff)) <= MAX_SHORT_DIFF_LINES
        return size, step.diff if is_short else ""


def _first_lines(lines: list[str]) -> str:
    shown = lines[:MAX_LISTED_LINES]
    if len(lines) > MAX_LISTED_LINES:
        shown.append(f"and {len(lines) - MAX_LISTED_LINES} more; --diff shows all")
    return "\n".join(shown)


def losses(plan: Plan) -> list[str]:
    """List the warnings, each once: the severe risks, the notes on what can be lost, and last the plan's own dangers."""
    destroys = any(danger.code is Purpose.DESTROYS for danger in plan.dangers)  # that names the outage too
    severe = [risk.value for risk in risks(plan) if risk.severe and not (destroys and risk is Risk.OUTAGE)]
    notes = plan.notes_of("loss")
    # A note that `restates` a danger in other words is shown in that danger's place.
    standalone = [note.text for note in notes if note.restates not in dangers(plan)]
    destruction_last = sorted(plan.dangers, key=lambda danger: danger.code is Purpose.DESTROYS)
    lines: list[str] = []
    for loss in (*severe, *standalone, *destruction_last):
        restatements = [note.text for note in notes if note.restates == loss]
        lines += restatements or [loss]
    return list(dict.fromkeys(lines))


def _plain_notes(plan: Plan) -> list[str]:
    """List the notes and routine risks that `losses` does not cover."""
    covered = {*dangers(plan), *losses(plan)}
    notes = dict.fromkeys((*plan.note_texts, *(risk.value for risk in risks(plan))))
    return [note for note in notes if note not in covered]


def summary(plan: Plan) -> str:
    if not plan and plan.left_out:
        return f"nothing can be done yet; left out: {' '.join(plan.left_out)}"
    if not plan and plan.incomplete:
        return "nothing to do, but not every member is healthy"
    if not plan:
        return f"nothing to do: {plan.if_empty}" if plan.if_empty else "nothing to do"
    return f"{pluralize(plan.changes, 'change')} on {pluralize(len(plan.hosts), 'host')}"


def document(plan: Plan) -> dict[str, object]:
    """Return the JSON shape of `plan` and `--dry-run`."""
    stages = [
        {
            "title": stage.title,
            "steps": [{"host": step.host, "step": str(step), "diff": diff_of(step)} for step in stage.steps],
        }
        for stage in plan.stages
        if stage.steps
    ]
    fields = {
        "changes": plan.changes,
        "notes": list(plan.note_texts),
        "risks": [risk.value for risk in risks(plan)],
        "risk_codes": [risk.value.code for risk in risks(plan)],
        "dangers": list(dangers(plan)),
        "danger_codes": [danger.code for danger in dangers(plan)],
        "confirm": bool(dangers(plan)),
        "allow": list(circumstances(plan.dangers)),
        "stages": stages,
    }
    if plan.copies:
        fields["copies"] = copies_document(plan.copies)
    return fields | ({"incomplete": True} if plan.incomplete else {})


def count_changes(diff: str) -> str:
    """Count the lines of a unified diff: `+12 −1`."""
    lines = changed_lines(diff)
    added = sum(line.startswith("+") for line in lines)
    removed = len(lines) - added
    return " ".join(f"{sign}{count}" for sign, count in (("+", added), ("−", removed)) if count)


def _edits_a_file(diff: str) -> bool:
    """Whether a diff changes the text of an existing file."""
    hunks = [line for line in diff.splitlines() if line.startswith("@@ ")]
    return any(not hunk.startswith(NEW_FILE_HUNK) for hunk in hunks)


def find_repeats(stages: Sequence[Stage]) -> dict[int, int]:
    """Map each repeating stage's number to that of its original: {3: 2} if "2. Restart n1" and "3. Restart n2" are alike."""
    # The longest names come first, so that the pattern does not take "db" out of "db-2".
    hosts = sorted({host for stage in stages for host in stage.hosts}, key=len, reverse=True)
    varying = re.compile(rf"\b({'|'.join([*map(re.escape, hosts), _CERTIFICATE_DIRECTORY])})\b")
    first_by_text: dict[str, int] = {}
    originals = {}
    for number, stage in enumerate(stages, 1):
        if len(stage.hosts) == 1:
            text_without_host = varying.sub("", "\n".join(_lines(stage)))
            originals[number] = first_by_text.setdefault(text_without_host, number)
    return {number: earlier for number, earlier in originals.items() if earlier != number}


def _lines(stage: Stage) -> Iterator[str]:
    yield stage.title
    for step in stage.steps:
        yield str(step)
        if isinstance(step, ShowsList):
            yield step.diff
        else:
            yield from list(step_in_words(step)) or changed_lines(diff_of(step))
