"""Which members held the data of a backup when it was taken: a part of its manifest. Pure."""

from dataclasses import dataclass, replace
from enum import StrEnum

from ....values.untrusted import line
from .manifest_fields import MESSAGE_LENGTH, Message, NodeName

NEVER_TRUE = "The cluster never had this state"
"""A phrase that `Agreement.why` has if only part of the data was salvaged. Stored manifests rely on it: never change it."""
NO_QUORUM = "there was no quorum"
"""How `Agreement.why` begins if a member's files were saved. Stored manifests have it: never change it."""


class Confirmation(StrEnum):
    """How far the other members confirm a backup's data. Manifests store the values: never change one."""

    CONFIRMED = "confirmed"
    """A majority of the voters held this data."""
    NOT_COMPARED = "not-compared"
    """Too few members could be compared. None was seen to differ."""
    DISPUTED = "disputed"
    """The members differed, and no majority agreed."""
    UNCONFIRMED = "unconfirmed"
    """There was no quorum, so acknowledged writes may be missing."""


@dataclass(frozen=True)
class Agreement:
    """The result of comparing a backup's member with the others."""

    verdict: Confirmation
    members: tuple[NodeName, ...]
    """The nodes that held this data, including the one that it came from."""
    others: tuple[NodeName, ...] = ()
    """The nodes that held other data."""
    why: Message = ""
    """Why the backup is not confirmed."""

    @property
    def objection(self) -> str:
        """Say why this backup may not be used as the `latest`; empty if the comparison does not speak against it."""
        doubted = self.verdict in (Confirmation.DISPUTED, Confirmation.UNCONFIRMED)
        return f"it is {self.verdict}: {self.why}" if doubted else ""

    @property
    def lacks_only_quorum(self) -> bool:
        """Whether the missing quorum is the only doubt: most compared members agree, and it is no partial salvage."""
        is_shared = len(self.members) > len(self.others)
        return self.verdict is Confirmation.UNCONFIRMED and is_shared and NEVER_TRUE not in self.why

    def of_side(self) -> Agreement:
        """Give the true reason for a side of a split: its members may well have had a quorum."""
        return replace(
            self, why=self.why.replace(NO_QUORUM, "a recovery saved it from another side of a split")
        )

    def document(self) -> dict[str, object]:
        """Return JSON values that read back unchanged."""
        return {
            "verdict": self.verdict.value,
            "members": list(self.members),
            "others": list(self.others),
            "why": line(self.why, MESSAGE_LENGTH),
        }
