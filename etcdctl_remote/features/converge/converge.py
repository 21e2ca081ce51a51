"""Make the cluster match the whole inventory: its members, its version, its certificates and its settings.

Most runs need only `deploy/deploy.py`. The others also have a *gap*, which other procedures close first, after one question.

Dangers, and what is done about them:

- An outdated inventory must not undo anything. Only `remove: true`, a new node and a newer version are a gap. A member that
  is simply missing, another address and an older version stay refused.
- A later phase may fail for a reason that could be seen before the first. Each is checked and planned before the question.
- The run may be killed anywhere. The next one observes the gap that is left, and each procedure continues its own work.
"""

from dataclasses import replace

from ...engine.rollout import pending_change
from ...engine.rollout.membership import refuse_no_quorum
from ...engine.session.consent import Consent
from ...engine.session.session import Session
from ...errors import Unreachable
from ...pki.generation import EXPIRED
from ...plan.step import Plan
from ...values.quantities import join_words
from ..deploy import deploy
from .gap import find_gap
from .renewal import choose_renewal
from .title import count_settings, title


def converge(session: Session, consent: Consent) -> Plan:
    """The operation of `deploy` and `plan`. Return the plan that ran, or would in a dry run."""
    renewal = choose_renewal(session)
    basis = deploy.look(session, renewal.due)
    if basis.state.formed and not basis.state.has_quorum:
        return _repair(session, consent, basis)
    if session.cluster.leaving and not basis.state.formed:
        return _start_without_leaving(session, consent, basis)
    if gap := find_gap(session, basis.desired, basis.state):
        from .one_question import close_gap  # noqa: PLC0415 (loads the code of members and releases)

        return close_gap(session, consent, gap, renewal.due).with_notes(renewal.warnings)
    summary = (
        title(basis.desired, gap, count_settings(basis.desired, basis.state)) if basis.state.formed else ""
    )
    plan = deploy.carry_out(session, consent, replace(basis, title=summary))
    if any(pending_change.read(basis.state)) and not consent.dry_run:  # a killed run has changed the members
        from ..members.ending import close_notes  # noqa: PLC0415

        close_notes(session)
    return plan.with_notes(renewal.warnings)


def _start_without_leaving(session: Session, consent: Consent, basis: deploy.DeployBasis) -> Plan:
    """No host that answers has been a member. Without a store, only the others could tell whether a cluster exists."""
    if basis.state.unreachable and session.certs.readable() is None:
        raise Unreachable.unchanged(
            f"{session.cluster.name} may be running on hosts with `remove: true` that cannot be reached",
            "fix the connection. If they are lost, delete their entries, and run `restore --from latest`",
            basis.state.unreachable,
        )
    return deploy.deploy(session.apart_from(session.cluster.leaving), consent)


def _repair(session: Session, consent: Consent, basis: deploy.DeployBasis) -> Plan:
    """Without a quorum, only repair files. No member can leave, and a renewal can wait."""
    leaving = session.cluster.leaving
    if any(name in basis.state.unreachable for name in leaving):
        refuse_no_quorum(session.cluster, basis.state)
    if basis.desired.generation.unsaved_changes:
        basis = deploy.look(session, EXPIRED)
    plan = deploy.carry_out(session, consent, basis)
    if not leaving:
        return plan
    note = f"{join_words(leaving)} can leave only when the cluster has a quorum: run `deploy` again then"
    return replace(plan.with_notes([note]), left_out=leaving, incomplete=True)
