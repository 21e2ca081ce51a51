"""Number the progress of a run by the plan that the operator saw."""

from collections import Counter
from dataclasses import replace

from ...plan.events import Event, Listener, StageStarted
from ...plan.step import Plan, Stage


class StageNumbers:
    """A listener that renumbers stages as in the shown plan, and passes all events on.

    A task runs its plan in parts, and each part counts from 1. So a stage is recognised by its title, and gets the count
    of the shown stages that have started. Work that the plan does not list gets no number (0 of 0).
    """

    def __init__(self, listen: Listener) -> None:
        self._listen = listen
        self._not_started: Counter[str] = Counter()  # how many stages of each title are still to come
        self._total = 0

    def follow(self, plan: Plan) -> None:
        """Count by this plan from now on."""
        self._not_started = Counter(_name(stage) for stage in plan.stages if stage.steps)
        self._total = self._not_started.total()

    def __call__(self, event: Event) -> None:
        self._listen(self._with_number(event) if isinstance(event, StageStarted) else event)

    def _with_number(self, stage: StageStarted) -> StageStarted:
        if not (stage.hosts and self._not_started[_name(stage)]):
            return replace(stage, number=0, total=0)
        self._not_started[_name(stage)] -= 1
        return replace(stage, number=self._total - self._not_started.total(), total=self._total)


def _name(stage: Stage | StageStarted) -> str:
    """Return a stage's title without the prefix that the whole plan may add, as in "etcd 3.6.18: Restart n1"."""
    return stage.title.rpartition(": ")[2]
