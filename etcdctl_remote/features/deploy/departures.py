"""Revoke the certificates of clients that left the inventory, and those that a client's deleted host has.

It is no danger to revoke a client with `remove: true`, which was asked for, or one that has lost its user before.
"""

from collections.abc import Collection
from dataclasses import dataclass, replace
from datetime import UTC, datetime

from ...engine.rollout.desired_state import DesiredState
from ...engine.rollout.plan_notes import ENCRYPTED_KEY_NOTE
from ...engine.session.session import Session
from ...observed.state import ClusterState
from ...pki.clients.client_certificates import departure_notes, exposure_notes
from ...pki.clients.issued import Issued, read_register
from ...pki.crl import Revocations, ToRevoke
from ...pki.generation import Generation
from ...plan.step import Note, Plan
from ...values.dangers import Circumstance, Danger
from ..clients.departed import departed_certificates, exposed_certificates
from . import enable_tls
lazy from ...pki.revoking import signed_lists, target_of, with_revocations


@dataclass(frozen=True)
class Departures:
    """The certificates that a deploy revokes, and notes on those that stay valid."""

    before: Generation
    targets: tuple[ToRevoke, ...] = ()
    notes: tuple[str, ...] = ()
    retired: Collection[str] = ()
    staying: Collection[str] = ()
    """The clients that lose only their earlier certificates."""

    @property
    def names(self) -> tuple[str, ...]:
        return tuple(dict.fromkeys(target.revoked.name for target in self.targets))

    @property
    def signs_after_consent(self) -> bool:
        """Whether the plan's lists have a stand-in signer, because a CA's key is encrypted."""
        signers = self.before.authorities.by_port.values()
        return bool(self.targets) and any(ca.signs_after_consent for ca in signers)

    def as_planned(self, desired: DesiredState) -> DesiredState:
        return replace(desired, generation=with_revocations(self.before, self._lists(planned=True)))

    def as_signed(self, desired: DesiredState) -> DesiredState:
        if not self.signs_after_consent:
            return desired
        return replace(
            desired, generation=replace(desired.generation, revocations=self._lists(planned=False))
        )

    def shown_in(self, plan: Plan) -> Plan:
        text = (
            "is no longer in the inventory, so its certificate is revoked for good; to keep it, put it back"
        )
        for name in self.names:
            if name in self.staying:
                plan = plan.with_notes([Note.fact(f"the earlier certificates of {name} are revoked")])
            elif name in self.retired:
                plan = plan.with_notes(
                    [Note.loss(f"the client {name} is revoked for good, and loses all its access")]
                )
            else:
                plan = plan.with_dangers([Danger(Circumstance.LOCKS_OUT, f"the client {name} {text}")])
        if self.signs_after_consent:
            plan = plan.with_notes([ENCRYPTED_KEY_NOTE]).without_repeated_notes()
        return plan.with_notes(self.notes)

    def _lists(self, *, planned: bool) -> Revocations:
        new = (target.revoked for target in self.targets)
        return signed_lists(self.before, new, datetime.now(UTC), planned=planned)


def find_departures(session: Session, desired: DesiredState, state: ClusterState) -> Departures:
    """An exposed certificate waits until no listed host of its client may still use it."""
    exposed = exposed_certificates(session)
    if exposed:
        from ..clients.deleted_hosts import still_using  # noqa: PLC0415 (slow to load)

        waiting = still_using(session, exposed)
        exposed = [entry for entry in exposed if entry.name not in waiting]
    return _departures(session, desired, state, departed_certificates(session), exposed)


def foresee_exposed(
    session: Session, desired: DesiredState, state: ClusterState, names: Collection[str]
) -> Departures:
    """Return what a deploy will revoke once these clients have new secrets. Only to show it."""
    now = datetime.now(UTC)
    register = read_register(session.certs.store().root)
    entries = (entry for entry in register if entry.from_inventory and entry.name in names)
    return _departures(
        session, desired, state, [], [entry for entry in entries if entry.accepted(desired.generation, now)]
    )


def _departures(
    session: Session,
    desired: DesiredState,
    state: ClusterState,
    departed: list[Issued],
    exposed: list[Issued],
) -> Departures:
    before = desired.generation
    if (departed or exposed) and (why := _why_not_revocable(desired, state)):
        findings = (*departure_notes(departed), *exposure_notes(exposed, before))
        loses_user = desired.cluster.auth and not exposed
        failure = (
            "revoke that certificate"
            if loses_user
            else f"shut out a deleted {'host' if exposed else 'client'}"
        )
        return Departures(before, notes=(*map(str, findings), f"this deploy cannot {failure}, because {why}"))
    targets = tuple(target_of(entry, before, datetime.now(UTC)) for entry in (*departed, *exposed))
    retired = {client.name for client in desired.cluster.retired_clients}
    if desired.cluster.auth and (record := session.records.last):
        removed = {key for key, entry in record.inventory.items() if not entry.value}
        had_user = (entry for entry in departed if entry.kind != "prometheus")
        retired.update(entry.name for entry in had_user if f"clients.{entry.name}" in removed)
    return Departures(before, targets, retired=retired, staying={entry.name for entry in exposed})


def _why_not_revocable(desired: DesiredState, state: ClusterState) -> str:
    if desired.generation.authorities.client.key is None:
        return "the CA's key is not on this computer"
    if desired.cluster.tls.clients != "on":
        return "the members also serve http, where no certificate is asked for"
    if enable_tls.moves_peers(desired, state):
        return "it moves the peers to TLS first"
    if state.formed and not state.has_quorum:
        return "the cluster needs its quorum back first"
    return ""
