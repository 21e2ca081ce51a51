"""Show all phases as one plan, ask once, and run them."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace

from ...engine.confirmation import refuse_unfinishable
from ...engine.session.consent import Consent
from ...engine.session.session import Session
from ...errors import Failed, Locked, Refused, UsageError
from ...pki.generation import Due
from ...plan.step import Plan
from . import phases
from .gap import Gap
from .phases import DeployPhase, Leave, Outlook
from .starting_point import first_outlook
from .title import count_settings, title
from .unchosen_version import unchosen_upgrade


def close_gap(session: Session, consent: Consent, gap: Gap, due: Due) -> Plan:
    """Return the plan as it was shown, with what the phases had to leave out."""
    in_order = list(phases.in_order(gap, session.cluster.without(gap.leaving), due))
    outlook = first_outlook(session, consent, gap)
    as_it_runs = replace(session, cluster=outlook.cluster)
    plan = _forecast(in_order, outlook, gap)
    if consent.dry_run:
        return plan
    if plan or plan.dangers:  # otherwise only the store has yet to forget a removed node
        consent.obtain(plan)
    for result in _run(as_it_runs, consent.given_for(plan), in_order):
        if result.incomplete:
            plan = plan.then(replace(result, stages=(), dangers=()))
    return plan


def _forecast(in_order: Sequence[DeployPhase], outlook: Outlook, gap: Gap) -> Plan:
    settings = count_settings(outlook.desired, outlook.today)
    whole = Plan("")
    for phase in in_order:
        before = outlook.state
        plan = phase.forecast(outlook)
        refuse_unfinishable(outlook.session, plan, before)
        whole = whole.then(plan)
    summary = title(outlook.desired, gap, settings)
    return replace(whole.then(unchosen_upgrade(outlook, gap)), title=summary).without_repeated_notes()


def _run(session: Session, consent: Consent, in_order: Sequence[DeployPhase]) -> Iterator[Plan]:
    done: list[str] = []
    for phase in in_order:
        with _after(done):
            result = phase.run(session, consent)
        if isinstance(phase, Leave):
            session.contact.last_seen.pop(phase.name, None)
            session = session.apart_from([phase.name])
        if result:
            done.append(result.title)
        yield result


@contextmanager
def _after(done: Sequence[str]) -> Iterator[None]:
    """A refusal says that nothing was changed. After an earlier phase, that is a failure half-way."""
    try:
        yield
    except (Refused, UsageError) as refusal:
        if not done or isinstance(refusal, Locked):
            raise
        raise Failed(
            f"these are done: {'; '.join(done)}. The next step was refused: {refusal.what}",
            refusal.with_rerun("then run `deploy` again: it continues from here"),
            refusal.hosts,
            rerun=True,
        ) from refusal
