"""The parts of `replace-node` that differ between hosts that we manage (`ours.py`) and attached ones (`attached.py`)."""

from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable
from typing import Self

from ....desired.inventory.model import ClusterSpec, NodeSpec
from ....engine.session.session import ConfirmedSession, Session
from ....observed.member.member_state import Member
from ....observed.state import ClusterState
from ....pki.generation import Generation
from ....plan.step import Plan, Stage
from ....values.dangers import Danger
from ..new_hosts import Turnover
from ..replaced_member import Replacement


class MemberHosts(ABC):
    """The hosts of the old and the new member. `members` is always the member list at the time the new one joins."""

    generation: Generation | None = None
    """The certificates in our store, which prove a host to be ours."""

    @property
    @abstractmethod
    def cluster(self) -> ClusterSpec: ...

    @abstractmethod
    def is_joining(self, state: ClusterState, node: NodeSpec, member: Member) -> bool:
        """Whether the member has begun to join, and can continue."""

    @abstractmethod
    def refuse_unfit(self, state: ClusterState, change: Replacement) -> None:
        """Refuse a host on which the new member would not start."""

    @abstractmethod
    def with_release(self, session: Session, state: ClusterState, *, dry_run: bool) -> Self:
        """Return a copy that has fetched the archives of etcd's release, which `join_stages` uploads."""

    def trial_stages(self, state: ClusterState, change: Replacement) -> Iterable[Stage]:
        """Plan what is tried before the old member is removed."""
        return ()

    @abstractmethod
    def clearing_stages(self, state: ClusterState, change: Replacement) -> Iterable[Stage]:
        """Plan to clear the old member's host, once that member has left the member list."""

    @abstractmethod
    def join_stages(
        self, state: ClusterState, change: Replacement, members: tuple[Member, ...]
    ) -> Iterable[Stage]:
        """Plan what is left to do until the new member votes."""

    def final_stages(
        self, state: ClusterState, change: Replacement, members: tuple[Member, ...]
    ) -> Iterable[Stage]:
        """Plan what follows once the old member is removed and the new one votes."""
        return ()

    def dangers(self, state: ClusterState, change: Replacement) -> Iterable[Danger]:
        return ()

    def complete_plan(self, session: Session, state: ClusterState, change: Replacement, plan: Plan) -> Plan:
        """Add this installation's own notes and steps to the plan, before the operator confirms it."""
        return plan

    def preflight(self, session: Session, state: ClusterState, plan: Plan, turnover: Turnover) -> None:
        """Check the hosts, the network and the settings, before the question."""
        return

    def plan_and_apply(
        self,
        session: ConfirmedSession,
        state: ClusterState,
        change: Replacement,
        plan: Callable[[MemberHosts], Plan],
    ) -> None:
        """Run the confirmed plan. `plan` makes it again, because an implementation may sign certificates only now."""
        session.execute(plan(self))
