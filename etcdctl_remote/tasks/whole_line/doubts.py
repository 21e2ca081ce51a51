"""Judge a whole command line: would it do something other than what its author meant?

Invoke gives each flag to one task, and reads any task name as the start of another task. Each rule here finds one such
misreading and corrects the line, and the next rule judges the corrected line. All of this is pure.

A doubtful line is never corrected silently: the correction is a guess. `question.py` asks a person, and refuses a script.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from itertools import dropwhile, pairwise

from .calls import Call, TaskFacts

Line = Sequence[Call]

_ACTS = {
    "restart": "restart",
    "stop": "stop",
    "promote": "promote",
    "move-leader": "move-leader",
    "remove-node": "remove",
    "defrag": "defragment",
}
"""The tasks that `may` can be asked about, each with its value of `--act`."""


@dataclass(frozen=True)
class Surroundings:
    """What a line's meaning depends on, besides its words."""

    find_task: Callable[[str], TaskFacts | None]
    default_inventory: str
    """The inventory of a task without `-i`."""
    default_spellings: frozenset[str]
    """The line's values of `-i` that name that same file, such as `./inventory.yaml`."""


@dataclass(frozen=True)
class Doubt:
    """Why a line may be a mistake, and the line that was probably meant."""

    reasons: tuple[str, ...]
    meant: Line


def judge(typed: Line, surroundings: Surroundings) -> Doubt | None:
    """Return the doubt about a line; None if there is none, or if the line cannot change anything."""
    if not any(call.changes for call in typed):
        return None
    line = typed
    reasons: list[str] = []
    for rule in (_help_with_change, _split_name, _act_after_may, _partial_dry_run, _partial_inventory):
        while doubt := rule(line, surroundings):
            reasons += doubt.reasons
            line = doubt.meant
    if not reasons:
        return None
    # People type the suggested line as printed. Without these flags, a risky plan still asks for the cluster's name.
    return Doubt(tuple(reasons), [call.without_flags("--confirm", "--allow") for call in line])


def _help_with_change(line: Line, surroundings: Surroundings) -> Doubt | None:
    """Find `restart -y help`, which would restart before it shows the help."""
    for index, call in enumerate(line):
        if call.task.name == "help" and len(line) > 1:
            neighbour = line[index + 1] if index + 1 < len(line) else line[index - 1]
            meant = call if call.flags else call.with_flag("--topic", neighbour.task.name)  # help on it
            return Doubt(("`help` is a task of its own, and does not keep the others from running",), [meant])
    return None


def _split_name(line: Line, surroundings: Surroundings) -> Doubt | None:
    """Find `certs backup`, which runs two tasks where `certs.backup` was meant."""
    for index, (first, second) in enumerate(pairwise(line)):
        joined = surroundings.find_task(f"{first.task.name}.{second.task.name}")
        if joined and second.changes:
            typed_flags = {**first.flags, **second.flags}
            flags = {flag: values for flag, values in typed_flags.items() if flag in joined.flags}
            reason = f"`{first.task.name} {second.task.name}` is two tasks, and neither is `{joined.name}`"
            return Doubt((reason,), [*line[:index], Call(joined, flags), *line[index + 2 :]])
    return None


def _act_after_may(line: Line, surroundings: Surroundings) -> Doubt | None:
    """Find `may --node n1 restart`, which would ask the question and then really restart."""
    for index, (question, act) in enumerate(pairwise(line)):
        if question.task.name == "may" and act.task.name in _ACTS and act.changes:
            act_flags = {flag: values for flag, values in act.flags.items() if flag in question.task.flags}
            flags = {"--act": (_ACTS[act.task.name],), **act_flags, **question.flags}
            reason = f"`{act.task.name}` is not a part of the question `{question.task.name}`, but a task that runs after it"
            return Doubt((reason,), [*line[:index], Call(question.task, flags), *line[index + 2 :]])
    return None


def _partial_dry_run(line: Line, surroundings: Surroundings) -> Doubt | None:
    """Find `restart -y deploy -n`, where only `deploy` is a dry run. The fix adds `-n`, or drops a task that lacks it."""
    dry_calls = [call for call in line if "-n" in call.flags and call.task.writes]
    real_calls = [call for call in line if call.changes]
    if dry_calls and real_calls:
        runnable = [call for call in line if "-n" in call.task.flags or not call.changes]
        if runnable[0] is not line[0]:  # in first place, `overview` would take the next task for its file
            runnable = list(dropwhile(lambda call: not call.task.writes, runnable))
        meant = [call.with_flag("-n") if call.changes else call for call in runnable]
        return Doubt((f"-n applies only to {_names(dry_calls)}, and not to {_names(real_calls)}",), meant)
    return None


def _partial_inventory(line: Line, surroundings: Surroundings) -> Doubt | None:
    """Find `restart -y health -i staging.yaml`, which restarts the default cluster. The fix copies the next or last `-i`."""
    named = [call for call in line if call.inventory and call.inventory not in surroundings.default_spellings]
    unnamed = [call for call in line if call.uses_default_inventory]
    if named and unnamed:
        meant = []
        for index, call in enumerate(line):
            nearest = next((later for later in line[index:] if later in named), named[-1])
            meant.append(call.with_flag("-i", nearest.inventory) if call.uses_default_inventory else call)
        reason = f"-i applies only to {_names(named)}; {_names(unnamed)} would use {surroundings.default_inventory}"
        return Doubt((reason,), meant)
    return None


def _names(calls: Line) -> str:
    return " and ".join(dict.fromkeys(f"`{call.task.name}`" for call in calls))
