"""How an operation talks to the operator. It imports little: it is needed before the first login."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from ...values.codes import Coded
from ...values.secret import Secret

if TYPE_CHECKING:
    from ...plan.events import Listener
    from ...plan.step import Plan


@dataclass(frozen=True)
class UserInterface:
    """How a session talks to the operator; a test or a script replaces what it needs."""

    tell: Callable[[str], None] = lambda line: None
    """Shows one line of progress outside a plan: "connecting to 3 hosts"."""
    password: Callable[[str], Secret] | None = None
    """Asks for a password or a passphrase; None if there is no terminal."""
    listen: Listener = lambda event: None
    """Follows a plan's events: a progress display."""
    canary: bool = False
    """Whether to measure what applications see, such as failed requests, while a plan disturbs members."""
    warn: Callable[[str], None] = lambda line: None
    """Shows a warning, also where cron has asked for silence."""
    unfinished: Callable[[Sequence[Coded]], None] | None = None
    """Shows, when the session ends, the cluster's unfinished changes, such as a CA replacement. None skips that report."""
    work_left: list[Plan] = field(default_factory=list)
    """Collects work that this run left undone, such as updating the shared store. The task shows it, and exits with 1."""
    skipped_checks: list[str] | None = None
    """In a dry run, collects the checks that it leaves out. None in a real run."""

    def skips(self, check: str) -> bool:
        """Whether a check that has to write is left out, as in a dry run. The result then names it."""
        if self.skipped_checks is not None:
            self.skipped_checks.append(check)
        return self.skipped_checks is not None
