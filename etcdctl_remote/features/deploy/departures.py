"""Revoke the certificates of clients that left the inventory. With `auth: true` they lose their users instead.

A client with `remove: true` is revoked in any case. That is what was asked for, so it is no danger.
"""

from collections.abc import Collection
from dataclasses import dataclass, replace
from datetime import UTC, datetime

from ...engine.rollout.desired_state import DesiredState
from ...engine.rollout.plan_notes import ENCRYPTED_KEY_NOTE
from ...engine.session.session import Session
from ...observed.state import ClusterState
from ...pki.clients.client_certificates import departure_notes
from ...pki.crl import Revocations, ToRevoke
from ...pki.generation import Generation
from ...pki.revoking import signed_lists, target_of, with_revocations
from ...plan.step import Note, Plan
from ...values.dangers import Circumstance, Danger
from ..clients.departed import departed_certificates
from . import enable_tls


@dataclass(frozen=True)
class Departures:
    """The certificates that a deploy revokes, and notes on those that stay valid."""

    before: Generation
    targets: tuple[ToRevoke, ...] = ()
    notes: tuple[str, ...] = ()
    retired: Collection[str] = ()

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
            if name in self.retired:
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
    before = desired.generation
    entries = departed_certificates(session)
    retired = {client.name for client in desired.cluster.retired_clients}
    to_revoke = [entry for entry in entries if entry.name in retired or not desired.cluster.auth]
    if to_revoke and (why := _why_not_revocable(desired, state)):
        notes = (
            *map(str, departure_notes(entries)),
            f"this deploy cannot shut out a deleted client, because {why}",
        )
        return Departures(before, notes=notes)
    targets = tuple(target_of(entry, before, datetime.now(UTC)) for entry in to_revoke)
    staying_valid = (entry for entry in entries if entry not in to_revoke)
    return Departures(before, targets, tuple(map(str, departure_notes(staying_valid))), retired)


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
