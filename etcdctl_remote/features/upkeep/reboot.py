"""Patch and reboot hosts one by one. The leader goes last, after it has transferred leadership.

Dangers, and what is done about them:

- A member that would not start again, or whose data is in memory, is refused.
- A second unavailable member costs the quorum: the gate is asked before each stop, and again before each reboot.
- The run may end while a member is stopped. Its host then starts it again, without this computer.
- A host may not return. Its member must be healthy again before the next host is touched.
- A reboot ends the host's lock. The other hosts stay locked, and the rebooted host is locked again before its next step.

Nothing is remembered: after an interrupted run, the next one reboots every host again.
"""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import cache
from pathlib import Path

from ...engine import tokens
from ...engine.confirmation import confirm_and_execute
from ...engine.installation.ours import OurInstallation
from ...engine.rollout import apply
from ...engine.rollout.checks.data_unchanged import data_unchanged
from ...engine.rollout.checks.safety import refuse_non_members
from ...engine.rollout.desired_state import DesiredState
from ...engine.rollout.lost_certificates import require_certificates
from ...engine.rollout.restart_member import order, refuse_obstacles, restart_stages
from ...engine.session.consent import Consent
from ...engine.session.session import ConfirmedSession, Session, require_addresses
from ...errors import Problem, Refused
from ...observed.state import ClusterState
from ...plan import conditions
from ...plan.permit import planned_permit
from ...plan.quorum_gate import Act, Intent
from ...plan.step import Note, Plan, Stage
from ...plan.steps.node import StartEtcd
from ..deploy.restart import refuse_too_few, refuse_unfit
from .boot import Boot, read_boot
from .steps.reboot import Reboot, RunCommand, StopForReboot, stay_stopped

_WHAT_FOLLOWS = (
    "a member that was stopped starts by itself, once your command or the reboot has ended. A new run takes every host "
    "again, unless you name the others with `--node`"
)


@dataclass(frozen=True)
class RebootRequest:
    """The flags of `reboot`. `within` is the seconds that a host has to return."""

    nodes: Sequence[str] = ()
    command: str = ""
    if_needed: bool = False
    within: float = 900.0


def reboot(session: Session, consent: Consent, request: RebootRequest) -> Plan:
    """Reboot all hosts, or those named; return the plan that was carried out."""
    desired = DesiredState(require_addresses(session.cluster), require_certificates(session))
    names = [name for name in session.fleet.hosts if not request.nodes or name in request.nodes]
    boots = session.fleet.each(lambda host: read_boot(host, desired.cluster.paths.directories), names)
    state = session.observer.with_unusable(apply.observe(session, desired, links=True))
    reboot_plan = plan(session, desired, state, request, boots)

    def reboot_hosts(session: ConfirmedSession) -> None:
        try:
            session.execute(reboot_plan, state)
        except Problem as problem:
            afterwards = _keep_stopped(session) or _WHAT_FOLLOWS
            problem.hint = "; ".join(filter(None, (problem.hint, afterwards)))
            problem.rerun = True
            raise
        except KeyboardInterrupt as interrupt:
            raise KeyboardInterrupt(_WHAT_FOLLOWS) from interrupt

    if reboot_plan:
        reboot_plan = reboot_plan.with_notes(tokens.restart_notes(session))
        confirm_and_execute(session, consent, reboot_plan, state, reboot_hosts)
    return reboot_plan


def _keep_stopped(session: Session) -> str:
    """Keep a member stopped if the operator's command has left a setting that forbids its start. Return the advice."""
    with suppress(Problem):
        for name, host in session.observe().hosts.items():
            if host.overrides and host.unit.stopped:
                stay_stopped(session.fleet.hosts[name])
                return f"{name} stays stopped, because {host.overrides[0].problem}. Once that is corrected, run `start`"
    return ""


def plan(
    session: Session,
    desired: DesiredState,
    state: ClusterState,
    request: RebootRequest,
    boots: Mapping[str, Boot],
) -> Plan:
    """Plan the turn of each host. With `if_needed` and no command, skip the hosts that ask for no reboot."""
    names = [node.name for node in desired.cluster.nodes if not request.nodes or node.name in request.nodes]
    unreachable = [name for name in names if name not in state.hosts]
    reboot_all = request.command or not request.if_needed  # a command may create the need
    due = order(
        (name for name in names if name not in unreachable and (reboot_all or boots[name].needs_reboot)),
        state,
    )
    _refuse_unknown_need(boots if request.if_needed else {})
    refuse_obstacles(state, due)
    refuse_non_members(desired, state)
    refuse_unfit(desired.cluster, state, due, may_be_stopped=due)
    refuse_too_few(desired.cluster, state)
    _refuse_hosts({name: boots[name] for name in due})
    stages = list(OurInstallation(session, desired).restart_trials(state, due))
    for name in due:
        stages += _plan_turn(session, desired, state, request, name=name, due=due)
    notes: list[str | Note] = []
    if spared := [name for name in names if name not in (*due, *unreachable)]:
        notes.append(Note.fact(f"the system asks for no reboot on {', '.join(spared)}"))
    notes += _client_notes(desired, due)
    notes += [f"{name} is left out: {state.unreachable[name]}" for name in unreachable]
    title = f"reboot {', '.join(due) or 'no host'} of {desired.cluster.name}"
    return Plan(title, tuple(stages), tuple(notes), left_out=tuple(unreachable), incomplete=bool(unreachable))


def _plan_turn(
    session: Session,
    desired: DesiredState,
    state: ClusterState,
    request: RebootRequest,
    name: str,
    due: Sequence[str],
) -> Iterator[Stage]:
    """Plan a restart in two halves, with the operator's command and the reboot between the stop and the start."""
    data_stayed = data_unchanged(desired, state, [name])
    _, restart = restart_stages(
        name, state, prepare=(), stayed=data_stayed, back=conditions.caught_up([name]), repaired=due
    )
    # The last step of `restart` is the restart itself, which a stop replaces. Any steps before it transfer leadership.
    yield Stage(f"Stop {name}", (*restart.steps[:-1], StopForReboot(name)), gate=restart.gate)
    if request.command:
        yield Stage(f"Patch {name}", (RunCommand(name, request.command, session.ui.tell),))
    host = session.fleet.hosts[name]
    directories = desired.cluster.paths.directories
    needs_reboot = cache(lambda: read_boot(host, directories).needs_reboot)  # asked after the command
    only_if = needs_reboot if request.if_needed and request.command else None
    step = Reboot(name, request.within, session.fleet.reconnect, session.guards.lock_again, only_if)
    # With one or two voters, the stop itself ends the quorum, so the reboot cannot require one.
    precondition = conditions.all_gates(data_stayed, _has_quorum) if len(state.voters) > 2 else data_stayed
    gate = planned_permit(Intent(Act.RESTART, name), state=state, repaired=due, also=precondition)
    yield replace(restart, title=f"Reboot {name}", steps=(step, StartEtcd(name)), gate=gate)


def _has_quorum(state: ClusterState) -> str | None:
    """Hold the reboot back if the quorum is lost: the stopped member is then needed at once."""
    return None if state.has_quorum else "the other members have lost their quorum"


def _refuse_unknown_need(boots: Mapping[str, Boot]) -> None:
    if unknown := [name for name, boot in boots.items() if boot.cannot_tell]:
        message = (
            f"{', '.join(unknown)} cannot tell whether a reboot is needed: `needs-restarting` is missing"
        )
        raise Refused.unchanged(message, "install the package dnf-utils there, or leave out `--if-needed`")


def _refuse_hosts(boots: Mapping[str, Boot]) -> None:
    """Refuse a host that keeps its data in memory, and the one on which this program runs."""
    own_boot_id = own_boot()
    reasons = {
        name: "its data is on a tmpfs, and would be lost"
        for name, boot in boots.items()
        if boot.data_in_memory
    }
    reasons |= {name: "this program runs there" for name, boot in boots.items() if boot.id == own_boot_id}
    if reasons:
        raise Refused.unchanged("not every host can be rebooted", "name the others with `--node`", reasons)


def own_boot() -> str:
    """Return this computer's boot id as `reboot/look.sh` writes it; empty if it is not Linux."""
    with suppress(OSError, IndexError):
        fields_after_name = Path("/proc/1/stat").read_text("utf-8", "replace").rpartition(") ")[2].split()
        init_start_time = fields_after_name[19]  # containers share the boot id, but not this time
        boot_id = Path("/proc/sys/kernel/random/boot_id").read_text("ascii").strip()
        return f"{boot_id} {init_start_time}"
    return ""


def _client_notes(desired: DesiredState, due: Sequence[str]) -> Iterator[str]:
    rebooted = {desired.cluster.node(name).host: name for name in due}  # node by SSH address
    for client in desired.cluster.clients:
        if shared := [rebooted[host.host] for host in client.hosts if host.host in rebooted]:
            yield f"the client {client.name} also runs on {', '.join(shared)}; the task waits only for etcd to return"
