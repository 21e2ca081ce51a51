"""How an operation talks to the operator. It imports little: it is needed before the first login."""

from __future__ import annotations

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
    """Whether to measure what applications see while a plan disturbs members."""
    warn: Callable[[str], None] = lambda line: None
    """Shows a warning, also where cron has asked for silence."""
    unfinished: Callable[[Sequence[Coded]], None] | None = None
    """Takes the changes that are unfinished when the session ends; None if nobody would see them."""
    work_left: list[Plan] = field(default_factory=list)
    """Collects plans whose work the session left undone. The task shows them with its result, and exits with 1."""
