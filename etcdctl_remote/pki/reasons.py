"""Why a generation differs from the one on disk: facts for the code, each with its line for the operator."""

from __future__ import annotations

import enum
from dataclasses import dataclass

from .profiles import Kind


class Trigger(enum.Enum):
    """Why a leaf is issued."""

    NEW = enum.auto()
    ASKED = enum.auto()
    EXPIRED = enum.auto()
    """The leaf or one of its intermediates has expired."""
    EXPIRING = enum.auto()
    NAMES = enum.auto()
    USAGES = enum.auto()
    ISSUER = enum.auto()
    KEY_TYPE = enum.auto()
    KEY_MISMATCH = enum.auto()


@dataclass(frozen=True)
class Reason:
    """A cause, and its text with dates and names."""

    cause: Trigger
    text: str

    def __str__(self) -> str:
        return self.text


@dataclass(frozen=True)
class Renewal:
    """One leaf that is issued."""

    node: str
    kind: Kind
    reasons: tuple[Reason, ...]
    remark: str = ""
    """What is unusual about the new leaf; empty if nothing is."""

    @property
    def expired(self) -> bool:
        """Whether the leaf that it replaces is no longer valid."""
        return any(reason.cause is Trigger.EXPIRED for reason in self.reasons)

    @property
    def why(self) -> str:
        """The reasons and the remark, for the operator."""
        return "; ".join(filter(None, (*map(str, self.reasons), self.remark)))

    def __str__(self) -> str:
        return f"{self.kind.value} certificate for {self.node} ({self.why})"


@dataclass(frozen=True)
class Reversal:
    """All certificates of an earlier generation are used again."""

    generation: str

    def __str__(self) -> str:
        return f"all certificates (back to generation {self.generation})"


Change = Renewal | Reversal | str
"""What is new in a generation. A plain line is only shown: no decision depends on it."""
