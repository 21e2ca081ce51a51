"""What helps against a problem, as steps. A screen gives each step a row, and a message makes sentences of them.

    by_hand("free some space").then(run("start"))      free some space, then run `start`
    when("if its disk is lost", run("recover"))        if its disk is lost, run `recover`

A text in the place of a fix is a step by hand. It begins with a verb or a condition, so that it can begin a sentence.
"""

from dataclasses import dataclass, replace
from enum import StrEnum

from .commands import FlagValue, ShellLine, TaskCall


class Joint(StrEnum):
    """How a step follows the one before it."""

    NEW_SENTENCE = ""
    THEN = "then"
    AND = "and"
    OR = "or"


@dataclass(frozen=True)
class FixStep:
    """One command, or one thing to do by hand."""

    action: TaskCall | ShellLine | str
    verb: str = ""
    """`run` or `see` for a command; empty for a step by hand."""
    joint: Joint = Joint.NEW_SENTENCE
    condition: str = ""
    remark: str = ""
    """What follows the action, with its comma or space."""

    @property
    def text(self) -> str:
        """The action, its host and the remark."""
        if isinstance(self.action, str):
            return f"{self.action}{self.remark}"
        host = self.action.host if isinstance(self.action, ShellLine) else ""
        return f"`{self.action}`{f' on {host}' if host else ''}{self.remark}"

    def calls(self, task: str) -> bool:
        return isinstance(self.action, TaskCall) and self.action.task == task

    def clause(self, before: FixStep | None) -> str:
        """Word the step. In "run `backup`, then `start`", the second command needs no verb."""
        continues = before and self.joint and not (before.remark or self.condition)
        verb = "" if before and continues and before.verb == self.verb else self.verb
        return " ".join(filter(None, (self.condition and f"{self.condition},", verb, self.text)))


@dataclass(frozen=True)
class Fix:
    """Steps in their order. It is empty if we do not know what helps."""

    steps: tuple[FixStep, ...] = ()

    def __bool__(self) -> bool:
        return bool(self.steps)

    def __str__(self) -> str:
        text = ""
        for before, step in zip((None, *self.steps), self.steps, strict=False):
            clause = step.clause(before)
            if before is None:
                text = clause
            elif step.joint:
                text += f", {step.joint} {clause}"
            else:
                text += f". {clause[0].upper()}{clause[1:]}"
        return text

    def then(self, later: Fix | str) -> Fix:
        return self._followed_by(later, Joint.THEN)

    def also(self, further: Fix | str) -> Fix:
        return self._followed_by(further, Joint.AND)

    def or_else(self, alternative: Fix | str) -> Fix:
        return self._followed_by(alternative, Joint.OR)

    def which(self, effect: str) -> Fix:
        return self._with_remark(f", which {effect}")

    def remark(self, words: str) -> Fix:
        return self._with_remark(f" {words}")

    def has_task(self, task: str) -> bool:
        return any(step.calls(task) for step in self.steps)

    def without(self, task: str) -> Fix:
        return Fix(tuple(step for step in self.steps if not step.calls(task)))

    @property
    def only_reads(self) -> bool:
        return {step.verb for step in self.steps} == {"see"}

    def _followed_by(self, other: Fix | str, joint: Joint) -> Fix:
        first, *rest = steps(other).steps
        return Fix((*self.steps, replace(first, joint=joint), *rest))

    def _with_remark(self, remark: str) -> Fix:
        *earlier, last = self.steps
        return Fix((*earlier, replace(last, remark=last.remark + remark)))


NO_FIX = Fix()


def by_hand(action: str) -> Fix:
    return Fix((FixStep(action),)) if action else NO_FIX


def run(task: str, **flags: FlagValue) -> Fix:
    return run_call(TaskCall.of(task, **flags))


def run_call(call: TaskCall) -> Fix:
    return Fix((FixStep(call, "run"),))


def see(task: str, **flags: FlagValue) -> Fix:
    """Name a task that only reads."""
    return Fix((FixStep(TaskCall.of(task, **flags), "see"),))


def on_host(host: str, line: str, verb: str = "run") -> Fix:
    return Fix((FixStep(ShellLine(line, host), verb),))


def steps(*parts: Fix | str) -> Fix:
    """Put fixes one after the other. Empty ones are left out."""
    fixes = (by_hand(part) if isinstance(part, str) else part for part in parts)
    return Fix(tuple(step for fix in fixes for step in fix.steps))


def when(condition: str, fix: Fix | str) -> Fix:
    """Put a condition or a purpose, such as "if it is new" or "to keep the data", before a fix."""
    first, *rest = steps(fix).steps
    return Fix((replace(first, condition=", ".join(filter(None, (condition, first.condition)))), *rest))
