"""`rotate-certs --back`: return to the certificates before the newest change. A second run undoes the first.

The store keeps each version of the certificates as a *generation*. The nodes' certificates (leaves) are switched as in
`rotate.py`. If the CAs differ too, every member restarts, by deploy's plan. Dangers, and what is done about them:

- A CA that was dropped, maybe because its key leaked, is trusted again: that is a danger, which names it.
- A CA is dropped, from which an application has its certificate: a danger that names the application.
- The former leaves have expired, were revoked, or belong to a destroyed cluster: refused.
"""

from collections.abc import Iterable, Iterator
from dataclasses import replace
from datetime import UTC, datetime

from ...engine.confirmation import confirm_and_execute
from ...engine.rollout import apply, planner
from ...engine.rollout.desired_state import DesiredState
from ...engine.rollout.lost_certificates import require_certificates
from ...engine.rollout.plan_notes import with_signing_notes
from ...engine.rollout.switch_certificates import running_with_other_cas
from ...engine.rollout.trials.new_certificates import refuse_rejected_leaves
from ...engine.session.consent import Consent
from ...engine.session.laptop_clock import refuse_wrong_clock
from ...engine.session.session import ConfirmedSession, Session, require_addresses
from ...pki import chain
from ...pki.authority import plain_name
from ...pki.clients.delivery import Holder, holders
from ...pki.generation import Generation
from ...plan.step import Plan
from ...values.dangers import Circumstance, Danger
from . import expired_ca, rotate


def roll_back(session: Session, consent: Consent) -> Plan:
    """Install the generation before the current one; return the plan that was carried out (or would be)."""
    cluster = require_addresses(session.cluster)
    now = datetime.now(UTC)
    session.require_a_host()
    current = require_certificates(session)
    desired = DesiredState(cluster, session.certs.store().require_former())
    state = apply.observe(session, desired)
    refuse_wrong_clock(state)
    # If the hosts look as if the replacement of an expired CA was interrupted, finish that instead of rolling back.
    if expired_ca.was_interrupted(desired, state):
        return expired_ca.replace_expired_ca(session, consent, current)

    needs_restarts = bool(running_with_other_cas(desired, state))
    plan = planner.plan(desired, state) if needs_restarts else rotate.plan(desired, state, now)
    plan = with_signing_notes(plan, desired)
    title = f"roll back to the previous certificates of {cluster.name}"
    plan = replace(plan, title=title).then(_trust_changes(current, desired.generation))
    plan = plan.with_dangers(_lockouts(holders(session.certs.store().root, current, now), desired.generation))
    refuse_rejected_leaves(session, desired, state, tuple(plan.hosts))

    def install_former(session: ConfirmedSession) -> None:
        apply.save_and_execute(session, desired, state, plan)
        if needs_restarts:
            apply.verify(session, desired)
        else:
            rotate.verify(session, desired, now)

    if plan:
        confirm_and_execute(session, consent, plan, state, install_former)
    return plan


def _trust_changes(current: Generation, former: Generation) -> Plan:
    """Name the CAs that a rollback drops, and as dangers those that it trusts again."""
    notes = tuple(
        f"the CA {name!r} will no longer be trusted, and every member restarts"
        for name in _trusted_only_by(current, other=former)
    )
    return Plan("", notes=notes).with_dangers(
        Danger(
            Circumstance.LETS_IN,
            f"the removed CA {name!r} will be trusted again: "
            "whoever has its key, or a certificate from it, gets access",
        )
        for name in _trusted_only_by(former, other=current)
    )


def _trusted_only_by(generation: Generation, other: Generation) -> list[str]:
    """Name the CAs that `generation` trusts on a port where `other` does not."""
    for_clients = set(chain.load(generation.ca_bundle)) - set(chain.load(other.ca_bundle))
    for_peers = set(chain.load(generation.peer_ca_bundle)) - set(chain.load(other.peer_ca_bundle))
    return sorted(plain_name(ca.subject) for ca in for_clients | for_peers)


def _lockouts(applications: Iterable[Holder], former: Generation) -> Iterator[Danger]:
    """Name the applications outside the inventory whose certificates the members would refuse after the rollback."""
    for entry in (application.entry for application in applications):
        if not entry.leaf.trusted_by(former.ca_bundle):
            why = f"has a certificate from {entry.leaf.issuer!r}, which will no longer be trusted"
            yield Danger(Circumstance.LOCKS_OUT, f"will be locked out: {entry.name} ({why})")
