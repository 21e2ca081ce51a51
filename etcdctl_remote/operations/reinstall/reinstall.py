"""Stop an installation that was never used, move it aside, and deploy.

Dangers, and what is done about them:

- It has data, or belongs to a cluster that has. Database and log of every host must show the opposite.
- A client writes between that check and the stop. So the check is repeated, and the units start again if it fails.
- The deploy is refused once the old installation is gone. So its plan is made, and its hosts are checked, beforehand.
- The run is killed. Each host keeps its old unit until its data is moved, so the next run finds what is left to do.
- Nothing is deleted: every file and directory gets the date appended to its name.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from datetime import UTC, datetime

from ...desired.inventory.other_installation import advise_attaching
from ...engine.carry_out import carry_out, take_back
from ...engine.rollout import apply, planner
from ...engine.rollout.checks.identity import refuse_adoption
from ...engine.rollout.checks.safety import refuse_unreachable
from ...engine.rollout.desired_state import DesiredState
from ...engine.session.cache import work_folder
from ...engine.session.consent import Consent
from ...engine.session.ownership import has_our_name
from ...engine.session.session import Session
from ...errors import Problem, Refused, message_without_host, unchanged
from ...plan.step import Plan
from ...preflight import checks
from ...preflight.packages import package_warnings
from ...values.codes import Coded
from ...values.quantities import enumerated, size
from ..backups.member_download import download_member_files
from ..deploy import deploy
from ..deploy.other_units import OtherEtcd, find_others
from . import clearing, obstacles
from .contents import MemberContents, read_contents
from .obstacles import ExaminedEtcd

MOST_BYTES = 16 << 20
"""The most that is downloaded of one member. The files of an unused etcd take less than 1 MiB when they are compressed."""
IN_THE_WAY = ("ports", "service", "programs", "config", "data")
"""The host checks that the other installation fails until it is moved aside."""


def reinstall(session: Session, consent: Consent) -> Plan:
    """Replace the other installation, and return the plan. Without one, this is a plain deploy."""
    cluster = session.cluster
    desired = deploy.desired_state(session)
    state = apply.observe(session, desired)
    refuse_unreachable(state)
    refuse_adoption(state.hosts)
    others = find_others(
        session, [name for name, host in state.hosts.items() if not has_our_name(cluster, host)]
    )
    _refuse(session, obstacles.in_installation(cluster, state, others))
    if not others:
        return deploy.deploy(session, consent)
    _refuse(session, _obstacles_in_data(session, others))

    stopping = clearing.stop_plan(state, others)
    moving = clearing.move_plan(cluster, state, others, f"{datetime.now(UTC):%Y%m%dT%H%M%S}")
    cleared = clearing.after(cluster, state, moving)
    apply.refuse(desired, cleared)
    desired = apply.with_archives(session, desired, cleared, dry_run=consent.dry_run)
    deploying = deploy.plan_with_notes(session, desired, cleared, package_warnings(cluster, session.fleet))
    plan = Plan(deploying.title).with_dangers([_danger(others)]).then(stopping).then(moving).then(deploying)
    if not consent.dry_run:
        scope = checks.Scope(network=False, ignored=IN_THE_WAY)
        checks.refuse_failing(cluster, desired.generation, session.fleet, scope)

    def run(session: Session) -> None:
        signed = apply.sign_certificates(session, desired)
        _stop_unless_used(session, stopping, others)
        session.execute(moving)
        _deploy(session, signed)

    carry_out(session, consent, plan, cleared, run, canary=False)
    return plan


def _danger(others: Sequence[OtherEtcd]) -> Coded:
    units = enumerated(str(other.etcd.runner) for other in others)
    return Coded(
        "replaces-installation",
        f"{units} on {enumerated(other.node for other in others)} is stopped for good. No key was ever written to it. "
        "Its clients need certificates of the new cluster",
    )


def _refuse(session: Session, found: Iterable[tuple[str, str]]) -> None:
    if refusal := _refusal(session, found):
        raise unchanged(refusal)


def _refusal(session: Session, found: Iterable[tuple[str, str]]) -> Refused | None:
    reasons: dict[str, list[str]] = {}
    for node, reason in found:
        reasons.setdefault(node, []).append(reason)
    if not reasons:
        return None
    return Refused(
        Coded("not-replaceable", "the other installation cannot be replaced"),
        f"keep it: {advise_attaching(session.cluster)}",
        {node: "; ".join(lines) for node, lines in sorted(reasons.items())},
    )


def _obstacles_in_data(session: Session, others: Sequence[OtherEtcd]) -> obstacles.Obstacles:
    by_number = {str(number): other for number, other in enumerate(others)}
    examined = []
    for number, answer in session.fleet.spread(by_number, lambda other: _read(session, other)).items():
        other = by_number[number]
        if isinstance(answer, Problem):
            answer = MemberContents(message_without_host(other.node, Problem(answer.what)))
        elif isinstance(answer, Exception):
            raise answer
        examined.append(ExaminedEtcd(other, answer))
    return obstacles.in_data(session.cluster, examined)


def _read(session: Session, other: OtherEtcd) -> MemberContents:
    """Copy an etcd's files to this computer, and read them."""
    received = 0

    def limit(count: int) -> None:
        nonlocal received
        received += count
        if received > MOST_BYTES:
            raise Refused(f"it has more than {size(MOST_BYTES)} of data")

    places = (other.etcd.data, other.etcd.flags.get("wal-dir", ""))
    with work_folder() as folder:
        host = session.fleet.hosts[other.node]
        return read_contents(download_member_files(host, places, folder, limit, as_they_are=True))


def _stop_unless_used(session: Session, stopping: Plan, others: Sequence[OtherEtcd]) -> None:
    """Stop the units, and start them again if something has arrived since the first check."""
    session.execute(stopping)
    if refusal := _refusal(session, _obstacles_in_data(session, others)):
        take_back(session, clearing.start_plan(others))
        refusal.message += (
            ": this showed only after the stop, so its units were started again. Nothing was moved"
        )
        raise refusal


def _deploy(session: Session, desired: DesiredState) -> None:
    """Deploy to the cleared hosts. Only now are the ports free for a test of the network."""
    state = apply.observe(session, desired)
    try:
        plan = planner.plan(desired, state)
        apply.check(session, desired, state, plan)
    except Refused as refusal:
        message = f"the other installation is moved aside, but {refusal.what}"
        raise Refused(message, refusal.with_rerun("then run `deploy`"), refusal.hosts) from refusal
    apply.execute_and_verify(session, desired, state, plan)
