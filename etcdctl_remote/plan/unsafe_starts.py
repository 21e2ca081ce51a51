"""Refuse to start a member whose next start would change its identity, membership or data. Pure.

`carry_out` checks this before a plan is confirmed. The executor checks it again right before each stage that starts
a member.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from ..errors import Refused
from ..observed.state import ClusterState
from ..values.codes import Coded
from .step import Step
from .steps.adoption import TakeOver
from .steps.node import InstallUnit, LoadUnit, RestartEtcd, StartEtcd
from .steps.reboot import Reboot


def starting(steps: Iterable[Step]) -> set[str]:
    """Name the hosts on which these steps start etcd from our unit."""
    return {step.host for step in steps if isinstance(step, StartEtcd | RestartEtcd | Reboot | TakeOver)}


def unsafe_start(steps: Sequence[Step], state: ClusterState) -> Refused | None:
    """Return a refusal if the steps start a member with an override that they do not remove."""
    rewritten = {step.host for step in steps if isinstance(step, InstallUnit | LoadUnit | TakeOver)}
    reasons = {}
    for name in sorted(starting(steps) & state.hosts.keys()):
        overrides = state.hosts[name].overrides
        remaining = [override for override in overrides if not (override.by_deploy and name in rewritten)]
        if remaining:
            reasons[name] = "; ".join(map(str, remaining))
    message = Coded("needs-repair", f"{', '.join(reasons)} must not be started")
    return Refused(message, "follow the advice for each host above", reasons) if reasons else None
