"""How we know that something is wrong. That decides what a finding may do."""

from __future__ import annotations

from enum import StrEnum

UNCONFIRMED = "This is only inferred: no attempt has confirmed it"


class Basis(StrEnum):
    """What a finding rests on."""

    SEEN = "seen"
    """An attempt has failed. It may refuse, even if its cause is a guess."""
    CERTAIN = "certain"
    """We have read a decisive fact, such as a flag or the end of a certificate. It may refuse."""
    INFERRED = "inferred"
    """A threshold, a majority, or our model of etcd says so. It warns, and never refuses or makes a member unhealthy."""

    @property
    def is_decisive(self) -> bool:
        return self is not Basis.INFERRED
