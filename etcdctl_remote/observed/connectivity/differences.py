"""Find the settings in which one member differs from all the others. Pure."""

import re
from collections.abc import Iterable, Sequence

from ...values.quantities import join_words
from ..diagnosis.journal_lines import quote_log
from ..member.log_secrets import is_shown
from .setup import MemberSetup

_SHARED = ("initial-cluster", "initial-cluster-token")
"""The flags that must be the same on all members, letter for letter."""


def odd_flags(setup: MemberSetup, others: Sequence[MemberSetup]) -> list[str]:
    """Name the flags in which only this member differs. Each member's own name and addresses do not count."""
    flags = sorted({flag for member in (setup, *others) for flag in member.flags})
    odd = []
    for flag in flags:
        usual = {_comparable(other, flag) for other in others}
        # A value that all members share is never odd, although it may contain the address of only one.
        is_identical = all(other.flags.get(flag) == setup.flags.get(flag) for other in others)
        others_agree = len(usual) == 1
        if others_agree and _comparable(setup, flag) not in usual and not is_identical:
            odd.append(flag)
    return odd


def _comparable(setup: MemberSetup, flag: str) -> frozenset[str]:
    value = setup.flags.get(flag, "")
    if flag not in _SHARED:
        # Replace the member's name and addresses, as whole words, by a placeholder: `/data/n1` then equals `/data/n2`.
        own = sorted({setup.node, *setup.addresses}, key=len, reverse=True)  # longest first
        value = re.sub(rf"(?<![A-Za-z0-9])({'|'.join(map(re.escape, own))})(?![A-Za-z0-9])", "\0", value)
    return frozenset(value.split(","))


def describe(setup: MemberSetup, others: Sequence[MemberSetup], flags: Iterable[str]) -> str:
    """Show the values of these flags. Where only this member differs, add another member's value."""
    parts = []
    for flag in flags:
        part = f"{setup.place(flag)} is {value_of(setup, flag)}"
        if others and flag in odd_flags(setup, others):
            is_copy = setup.flags.get(flag) == others[0].flags.get(flag)
            theirs = "and also" if is_copy else f"but {value_of(others[0], flag)}"
            part += f" on {setup.node}, {theirs} on {others[0].node}"
        parts.append(part)
    return "; ".join(parts)


def value_of(setup: MemberSetup, flag: str) -> str:
    """Quote a setting. Backticks would make it look like a command of ours."""
    if flag not in setup.flags:
        return "not set"
    return quote_log(setup.flags[flag], most=300) if is_shown(flag) else "set"


def places(setup: MemberSetup, flags: Iterable[str]) -> str:
    return join_words(map(setup.place, flags))
