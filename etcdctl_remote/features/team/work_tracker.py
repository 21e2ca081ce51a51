"""Keep the log of unfinished work during one run: add the run when it begins, and remove it when it ends. Pure."""

from ...engine.session.records import Records
from ...engine.session.task_policy import TaskPolicy
from ...observed.host.change_record import MAX_UNFINISHED, MAX_WORK_NUMBER, Author, Work, WorkLog
from .taking_over import takes_over


class WorkTracker:
    """The earlier work that the run takes over leaves `records.unfinished` at once, and the log when the run replaces it."""

    def __init__(self, records: Records, policy: TaskPolicy, author: Author) -> None:
        self._ending = policy.ending
        self._author = author
        self._others = records.unfinished
        self._at_start = tuple(records.unfinished)
        self._own = [work for work in self._at_start if takes_over(policy, work.ending)]
        self._taken_over = tuple(self._own)
        for work in self._own:
            self._others.remove(work)
        self._latest = max((host.work.latest for host in records.hosts.values()), default=0)
        self._has_begun = False

    @property
    def log(self) -> WorkLog:
        return WorkLog(self._latest, (*self._others, *self._own)[-MAX_UNFINISHED:])

    @property
    def has_changed(self) -> bool:
        """Whether the hosts have another log, once the run has ended."""
        return self._has_begun or set(self.log.unfinished) != set(self._at_start)

    def begin(self) -> None:
        if self._has_begun or not (self._ending and self._ending.is_valid):
            return
        self._has_begun = True
        self._latest = self._latest % MAX_WORK_NUMBER + 1  # only a forged number is that high
        self._own = [Work(self._latest, self._author, self._ending)]

    def end(self, *, complete: bool) -> None:
        """A run that has left hosts out has ended, but may not have finished the earlier work."""
        self._own = [] if complete else list(self._taken_over)
