"""The result of comparing the members' data, and what repairs a difference. Pure."""

import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import reduce

from ...observed.diagnosis.remedies import OURS, Wording
from ...observed.state import quorum
from ...values.fix import Fix, run
from .differences import Difference

Group = tuple[str, ...]  # nodes whose members hold the same data

_PLAIN_KEY = re.compile(rb"[\w/][\w/.:@=+,-]{0,199}")  # a key that needs no quoting in a command


@dataclass(frozen=True)
class Comparison:
    """Which members hold the same keys, values and history."""

    cluster: str
    voter_count: int
    leader: str | None = None
    groups: tuple[Group, ...] = ()
    """The groups of members that agree, the largest first."""
    revision: int = 0
    """All members in `groups` were compared at least up to this revision."""
    evidence: Mapping[str, str] = field(default_factory=dict)
    """What each compared member was judged by, such as its hash."""
    skipped: Mapping[str, str] = field(default_factory=dict)
    """The members that were not compared, and why."""
    serving: frozenset[str] = frozenset()
    keys: Mapping[str, tuple[Difference, ...]] = field(default_factory=dict)
    """The keys in which each smaller group differs from the largest, by one of its nodes. Empty with hashes alone."""
    wording: Wording = OURS  # the commands to advise: ours, or those for an attached cluster
    spared_from_hash: frozenset[str] = frozenset()
    """The serving members that were not asked for a hash, so that their writes do not wait."""
    ahead: Group = ()
    """The differing members whose revision is above the majority's. Only `compare` looks for them."""

    @property
    def compared(self) -> Group:
        return tuple(sorted(name for group in self.groups for name in group))

    @property
    def has_mismatch(self) -> bool:
        return len(self.groups) > 1

    @property
    def ok(self) -> bool:
        """Whether every member serves and was compared, and all agree. A member that is down may agree, yet be behind."""
        return len(self.groups) == 1 and not self.skipped and self.serving.issuperset(self.compared)

    @property
    def majority(self) -> Group:
        """The members that agree, if they are a majority of all voters, including those that were not compared."""
        return next(
            (tuple(sorted(group)) for group in self.groups if len(group) >= quorum(self.voter_count)), ()
        )

    @property
    def minority(self) -> Group:
        """The members that differ from the majority, the leader first. Without a majority, no member is blamed."""
        others = (name for name in self.compared if self.majority and name not in self.majority)
        return tuple(sorted(others, key=lambda name: name != self.leader))

    @property
    def why_skipped(self) -> str:
        return "; ".join(f"{name}: {why}" for name, why in self.skipped.items())

    @property
    def summary(self) -> str:
        if self.minority:
            return f"the data of {', '.join(self.minority)} differs from that of the majority ({', '.join(self.majority)})"
        if self.has_mismatch:
            sides = " against ".join(" and ".join(group) for group in self.groups)
            tie = "one against one: " if len(self.compared) == 2 else ""
            return f"the members hold different data, and no majority agrees ({tie}{sides})"
        if len(self.compared) > 1:
            return f"{', '.join(self.compared)} hold the same data at revision {self.revision}"
        if self.ok:
            return f"{self.compared[0]} is the only member, so there is nothing to compare"
        return "the members' data could not be compared"


def advise(comparison: Comparison) -> str:
    """Say how all members get the same data again."""
    if not comparison.majority:
        return _advise_decision(comparison)
    serving_majority = [name for name in comparison.majority if name in comparison.serving]
    if len(serving_majority) < quorum(comparison.voter_count):
        source = serving_majority[0] if serving_majority else comparison.majority[0]
        is_tie = len(serving_majority) == 1 and len(comparison.serving) == 2
        tie = "the running members are one against one. " if is_tie else ""
        stop_all = comparison.wording.stop()
        return (
            f"{tie}{', '.join(comparison.minority)} cannot be replaced, because the others have no quorum, and etcd may "
            "not start beside a member that differs. To give every member "
            f"the data of {source}, with an outage, {stop_all}, then {_recover_command(source)}"
        )
    replacement = advise_replacement(comparison, comparison.minority)
    if not comparison.ahead:
        return replacement
    source = comparison.ahead[0]
    return (
        f"{source} has a higher revision, so it may have writes that the majority has lost. To keep its data, run "
        f"`backup`, {comparison.wording.stop()}, then {_recover_command(source)}. If the majority is "
        f"right, {replacement}"
    )


def advise_replacement(comparison: Comparison, names: Group) -> str:
    """Advise replacing these differing members, so that they get the data of the serving majority."""
    commands = [comparison.wording.replace(name) for name in names]
    if len(comparison.minority) > 1 and comparison.leader in comparison.minority:
        # A new member copies the leader's data.
        commands.insert(0, run("move-leader", to=min(comparison.serving.intersection(comparison.majority))))
    return f"{reduce(Fix.then, commands)} to copy the data from the other members"


def _advise_decision(comparison: Comparison) -> str:
    """Without a majority, the operator must choose a group: advise reading a differing key on one member of each."""
    sides = [group[0] for group in comparison.groups]
    keys = (difference.key for differences in comparison.keys.values() for difference in differences)
    key = next(filter(_PLAIN_KEY.fullmatch, keys), b"KEY").decode()
    reads = [comparison.wording.read_keys(name, key) for name in sides if name in comparison.serving]
    checks = ["look for disk errors with `sudo dmesg` on their hosts"]
    if reads:
        checks.insert(0, f"{reduce(Fix.also, reads)} to compare it with what your application expects")
    return (
        f"decide which data is right: {', and '.join(checks)}. Then give that data to every member, with an outage: "
        f"{comparison.wording.stop()}, "
        f"then either {' or '.join(_recover_command(name) for name in sides)}"
    )


def _recover_command(node: str) -> str:
    return f"`recover --node {node}`"
