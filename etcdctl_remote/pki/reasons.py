"""Why certificates are renewed, and what is new since the last save. Each change has fields, and a text for people."""

import enum
from collections.abc import Iterable, Set
from dataclasses import dataclass
from datetime import datetime, timedelta

from . import chain
from .authority import Authority, plain_name
from .inspect import Leaf, is_adopted_leaf, lacking_names
from .profiles import Kind, Profile

NOTICE = timedelta(days=30)
"""How long before its end a certificate that was not renewed needs a person."""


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


BY_INVENTORY = frozenset({Trigger.NEW, Trigger.NAMES, Trigger.USAGES, Trigger.KEY_TYPE})
"""The causes that only say that the inventory asks for another certificate than the present one."""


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


def renewals(changes: Iterable[Change]) -> list[Renewal]:
    return [change for change in changes if isinstance(change, Renewal)]


def is_due(leaf: Leaf, ca_end: datetime | None, now: datetime, within: timedelta | None = None) -> bool:
    """Whether a leaf is due for its age: at most `within` is left, by default a third of its lifetime.

    A leaf that expires with its CA is not renewed early: the next one would expire on the same day. `ca_end` is None
    on a computer that does not know the CA.
    """
    window = leaf.last_third if within is None else within
    ends_with_ca = ca_end is not None and leaf.not_after >= ca_end
    return leaf.not_after - now <= window and not ends_with_ca


def needs_attention(certificate: Leaf, now: datetime) -> bool:
    """Whether a leaf or a CA is so near its end that a person must act. A short-lived one has been due for long by then."""
    return certificate.not_after - now <= min(NOTICE, certificate.last_third / 2)


def why_renew(
    leaf: Leaf, profile: Profile, ca: Authority, now: datetime, within: timedelta | None = timedelta(0)
) -> list[Reason]:
    """List the reasons to replace `leaf`. `is_due` explains `within`.

    A different common name or lifetime is no reason, because a new default would then renew every user's certificates.
    """
    is_adopted = is_adopted_leaf(leaf, profile) and not ca.is_external
    if is_adopted:  # from another installer: it may keep extra names, and need not include intermediates
        desired_names = leaf.names.union(lacking_names(leaf, profile))
        signed = ca.has_signed(leaf.certificate)
    else:
        desired_names = profile.names
        signed = _has_complete_chain(leaf, ca)
    leaf_names = leaf.names & desired_names if ca.is_external else leaf.names  # an external CA may add names
    texts = {Trigger.EXPIRED: _describe_expired(leaf, now)}
    if not texts[Trigger.EXPIRED]:
        texts[Trigger.EXPIRING] = _describe_expiring(leaf, ca, now, within)
    texts[Trigger.NAMES] = _describe_difference("names", leaf_names, desired_names)
    if not is_adopted:
        texts[Trigger.USAGES] = _describe_difference("usages", set(leaf.usages), set(profile.usages))
    if not signed:
        texts[Trigger.ISSUER] = f"issuer changed: {leaf.issuer} → {ca.common_name}"
    if not is_adopted and leaf.key_type != profile.key:
        texts[Trigger.KEY_TYPE] = f"key type changed: {leaf.key_type} → {profile.key}"
    if leaf.key_matches is False:
        texts[Trigger.KEY_MISMATCH] = "its key belongs to another certificate"
    return [Reason(cause, text) for cause, text in texts.items() if text]


def _has_complete_chain(leaf: Leaf, ca: Authority) -> bool:
    """Whether the CA signed the leaf, and the leaf includes the intermediates up to the root."""
    has_intermediates = ca.is_external or chain.pem(leaf.intermediates) == ca.intermediates
    return ca.has_signed(leaf.certificate, leaf.intermediates) and has_intermediates


def _describe_expired(leaf: Leaf, now: datetime) -> str:
    if leaf.not_after <= now:
        return f"expired on {leaf.not_after:%Y-%m-%d}"
    for ca in leaf.intermediates:
        if ca.not_valid_after_utc <= now:
            return (
                f"its intermediate CA {plain_name(ca.subject)} expired on {ca.not_valid_after_utc:%Y-%m-%d}"
            )
    return ""


def _describe_expiring(leaf: Leaf, ca: Authority, now: datetime, within: timedelta | None) -> str:
    if is_due(leaf, ca.not_after, now, within):
        return f"expires in {leaf.days_left(now)} days, on {leaf.not_after:%Y-%m-%d}"
    return ""


def _describe_difference(noun: str, present: Set[str], desired: Set[str]) -> str:
    parts = [f"+{name}" for name in sorted(desired - present)]
    parts += [f"-{name}" for name in sorted(present - desired)]
    return f"{noun} changed: {' '.join(parts)}" if parts else ""
