"""What a step is, and how one is registered."""

from collections.abc import Callable
from dataclasses import dataclass

from .. import checks


@dataclass(frozen=True)
class Step:
    """Something that can happen to a cluster. `step` registers it and explains the fields."""

    run: Callable
    tasks: list
    needs: list
    gives: list

    @property
    def opens(self):
        return "open" in self.gives

    def fits(self, facts):
        if "attached" in facts and not all(map(checks.runs_on_attached, self.tasks)):
            return False
        return all(fact[1:] not in facts if fact.startswith("!") else fact in facts for fact in self.needs)

    def after(self, facts):
        ended = {fact[1:] for fact in self.gives if fact.startswith("!")}
        return (facts - ended) | {fact for fact in self.gives if not fact.startswith("!")}


STEPS = {}


def step(tasks, needs="", gives=""):
    """Register a step with the tasks that it runs, and the facts that hold before and after it. `!` means "not"."""

    def register(run):
        STEPS[run.__name__.replace("_", "-")] = Step(run, tasks.split(), needs.split(), gives.split())
        return run

    return register


def command(name, *lines, needs="", gives=""):
    """Register a step that only types these lines."""

    def run(life, number):
        for line in lines:
            life.run(line.format(node=life.member(number).name, confirm=life.confirm))

    STEPS[name] = Step(run, [line.split()[0] for line in lines], needs.split(), gives.split())
