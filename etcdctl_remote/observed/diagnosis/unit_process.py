"""Where systemd and the etcd that runs disagree. Such a member may well answer, so its answers show none of this. Pure."""

from collections.abc import Iterator

from ...values.basis import Basis
from ...values.finding import Finding
from ...values.fix import by_hand, on_host, run, steps, when
from ..state import HostState
from .remedies import runner_on
from .start_obstacles import needs_repair


def stray_process(host: HostState) -> Iterator[Finding]:
    """Find an etcd that runs on the member's data outside its unit. No task can stop it, or may touch that data."""
    if stray := host.unit.stray:
        runner = runner_on(host)
        take_over = when(f"if {runner} is to take over", "stop that process").then(run("start"))
        fix = steps("find out who has started it, because it may be serving clients", take_over)
        yield needs_repair(f"an etcd that {runner} has not started uses its data: {stray}", fix)


def unheard_start(host: HostState) -> Finding | None:
    """Find a member that serves while systemd still waits for it. Only the unit's next start can mend that."""
    if not host.health.unheard:
        return None
    problem = f"{runner_on(host)} has not heard that etcd is ready, and stops it {host.unit.start_timeout} after its start"
    edit = by_hand(
        "set NotifyAccess=all in that unit if a shell or a script starts etcd, or else Type=simple"
    )
    reload = on_host(host.node, "sudo systemctl daemon-reload")
    return needs_repair(
        problem, edit.then(reload).also(run("start").remark("once systemd has stopped etcd")), Basis.SEEN
    )
