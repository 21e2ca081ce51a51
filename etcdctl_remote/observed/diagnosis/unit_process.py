"""Where systemd and the etcd that runs disagree. Such a member may well answer, so its answers show none of this. Pure."""

from __future__ import annotations

from collections.abc import Iterator

from ..basis import Basis
from ..state import HostState
from .next_start import Obstacle
from .remedies import runner_on


def stray_process(host: HostState) -> Iterator[Obstacle]:
    """Find an etcd that runs on the member's data outside its unit. No task can stop it, or may touch that data."""
    if stray := host.unit.stray:
        runner = runner_on(host)
        yield Obstacle(
            f"an etcd that {runner} has not started uses its data: {stray}",
            f"it may be serving clients, so find out who has started it. If {runner} is to take over, stop that "
            "process, then run `start`",
            Basis.CERTAIN,
        )


def unheard_start(host: HostState) -> Obstacle | None:
    """Find a member that serves while systemd still waits for it. Only the unit's next start can mend that."""
    if not host.health.unheard:
        return None
    runner = runner_on(host)
    return Obstacle(
        f"{runner} has not heard that etcd is ready, and stops it {host.unit.start_timeout} after its start",
        "if a shell or a script starts etcd, set NotifyAccess=all in that unit, or else Type=simple. Then run "
        f"`sudo systemctl daemon-reload` on {host.node}, and `start` once systemd has stopped etcd",
        Basis.SEEN,
    )
