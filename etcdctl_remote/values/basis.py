"""How we know that something is wrong. That decides whether a task may refuse to run because of it, or only warns.

An objection to a file is dropped if linked members have started with it, which its ctime proves. Open links excuse no
failed attempt, because they outlive a new firewall rule. Nor does a ctime excuse a doubt about the data directory: a
unit may have been edited before the start, and loaded after it.
"""

from enum import StrEnum

UNCONFIRMED = "This is only inferred: no attempt has confirmed it"


class Basis(StrEnum):
    """What a finding rests on."""

    SEEN = "seen"
    """An attempt, such as a connection, has failed. A task may refuse, even if the failure's cause is a guess."""
    CERTAIN = "certain"
    """We have read a decisive fact, such as a flag or a certificate's expiry date. A task may refuse."""
    INFERRED = "inferred"
    """A threshold, a majority, or our model of etcd says so. A task only warns, and no member counts as unhealthy."""

    @property
    def is_decisive(self) -> bool:
        return self is not Basis.INFERRED
