"""The phases of a deploy with a gap, in their order. Each is the procedure of a task that also runs by itself.

`forecast` refuses what could not work, returns the phase's plan, and moves the `Outlook` past it. `run` does the work.
"""

from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from typing import Protocol

from ...desired.etcd.settings import at_release
from ...desired.inventory.model import ClusterSpec
from ...engine.confirmation import confirm_and_execute
from ...engine.rollout.desired_state import DesiredState
from ...engine.rollout.plan_notes import with_signing_notes
from ...engine.session.consent import Consent
from ...engine.session.session import Session
from ...observed.state import ClusterState
from ...pki import shared_secrets
from ...pki.generation import Due, Generation
from ...pki.renewal import renew_leaves
from ...plan.step import Plan
from ..certificates import rotate
from ..clients import new_secrets, uninstall
from ..deploy import deploy
from ..deploy.departures import foresee_exposed
from ..members import add, remove
from ..members.ending import close_notes
from ..members.target import find
from ..releases import upgrade
from ..releases.release_change import ReleaseChange, plan_trial
from . import foresight
from .gap import Gap


def in_order(gap: Gap, inventory: ClusterSpec, due: Due) -> Iterator[DeployPhase]:
    """The cluster keeps as many working members as it can, and has them all before the first one restarts."""
    request = upgrade.UpgradeRequest(inventory.version, edits_inventory=False)
    if gap.uncertified:
        yield IssueMissing(gap.uncertified)
    if gap.old_version and (gap.leaving or gap.joining):
        yield TryVersion(request)  # a version that does not start must not leave the members half changed
    yield from map(Leave, gap.dead)  # etcd adds no member while too many are down
    if gap.joining:
        yield Join(gap.joining)
    yield from map(Leave, gap.alive)
    yield CloseNotes()
    yield Renew(due)  # an upgrade needs certificates that fit the inventory
    if gap.old_version:
        yield Upgrade(request)
    if gap.clients:
        yield UninstallClients(gap.clients)  # once their certificates are revoked, they are ignored
    if gap.exposed:
        yield ReplaceSecrets(gap.exposed)
    yield Deploy(inventory)


@dataclass
class Outlook:
    """The cluster as a phase will find it."""

    session: Session
    consent: Consent
    today: ClusterState
    """The members that serve now, which a forecast can ask."""
    cluster: ClusterSpec
    """The nodes that have not left, with the version and the auth that the members have."""
    generation: Generation
    state: ClusterState

    @property
    def desired(self) -> DesiredState:
        return DesiredState(self.cluster, self.generation)


class DeployPhase(Protocol):
    def forecast(self, outlook: Outlook) -> Plan: ...

    def run(self, session: Session, consent: Consent) -> Plan: ...


@dataclass(frozen=True)
class IssueMissing:
    """Give members certificates in the store, which every other phase needs. `Deploy` installs them."""

    names: tuple[str, ...]

    def forecast(self, outlook: Outlook) -> Plan:
        return Plan("").with_notes(
            f"{name} gets new certificates: the store lacks its own" for name in self.names
        )

    def run(self, session: Session, consent: Consent) -> Plan:
        session.certs.issue(session.certs.prepare_leaves(Due(only=self.names)))
        return Plan("")


@dataclass
class TryVersion:
    """Install and try the new version on the present members. It disturbs none, so its forecast is what runs."""

    request: upgrade.UpgradeRequest
    trial: Plan = field(default_factory=lambda: Plan(""))

    def forecast(self, outlook: Outlook) -> Plan:
        today = outlook.today
        others = [node.name for node in outlook.cluster.nodes if node.name not in today.hosts]
        change = ReleaseChange(outlook.cluster.without(others), outlook.generation)
        change = upgrade.with_archives(outlook.session, outlook.consent, change, self.request, today)
        self.trial = plan_trial(change, today)
        outlook.state = foresight.with_releases(outlook.state, today.hosts, change.releases)
        return self.trial

    def run(self, session: Session, consent: Consent) -> Plan:
        confirm_and_execute(session, consent, self.trial, session.observer.last_seen)
        return Plan("")  # nothing that a later failure would have to report


@dataclass(frozen=True)
class Leave:
    name: str
    at: datetime = field(default_factory=lambda: datetime.now(UTC))
    """The data is moved aside under the name that the plan has shown."""

    def forecast(self, outlook: Outlook) -> Plan:
        target = find(outlook.cluster, outlook.state, self.name)
        plan = remove.forecast(outlook.desired, outlook.state, target, self.at)
        remaining = foresight.without(outlook.state, [self.name], [target.member] if target.member else [])
        outlook.state = foresight.with_files(remaining, plan)
        outlook.cluster = outlook.cluster.without([self.name])
        return plan

    def run(self, session: Session, consent: Consent) -> Plan:
        return remove.remove_node(session, consent, self.name, self.at)


@dataclass(frozen=True)
class Join:
    names: tuple[str, ...]

    def forecast(self, outlook: Outlook) -> Plan:
        plan = add.forecast(outlook.session, outlook.consent, outlook.desired, outlook.state, self.names)
        for name in self.names:
            outlook.state = foresight.with_voter(outlook.desired, outlook.state, outlook.cluster.node(name))
        of_old_members = [stage for stage in plan.stages if not set(stage.hosts) <= set(self.names)]
        outlook.state = foresight.with_files(outlook.state, Plan("", tuple(of_old_members)))
        return plan

    def run(self, session: Session, consent: Consent) -> Plan:
        return add.add_node(session, consent, self.names)


class CloseNotes:
    """Delete the notes of the member changes. From here on, only `deploy` finishes a run that is killed."""

    def forecast(self, outlook: Outlook) -> Plan:
        return Plan("")

    def run(self, session: Session, consent: Consent) -> Plan:
        close_notes(session)
        return Plan("")


@dataclass(frozen=True)
class Renew:
    due: Due

    def forecast(self, outlook: Outlook) -> Plan:
        now = datetime.now(UTC)
        saved = replace(outlook.generation, unsaved_changes=(), pending_requests={})
        outlook.generation = renew_leaves(saved, outlook.cluster, now, self.due, moving=True)
        if not outlook.generation.unsaved_changes:
            return Plan("")
        plan = with_signing_notes(rotate.plan(outlook.desired, outlook.state, now), outlook.desired)
        outlook.state = foresight.with_files(outlook.state, plan)
        return plan

    def run(self, session: Session, consent: Consent) -> Plan:
        if not session.certs.prepare_leaves(self.due).unsaved_changes:
            return Plan("")
        return rotate.rotate(session, consent, self.due)


@dataclass(frozen=True)
class Upgrade:
    request: upgrade.UpgradeRequest

    def forecast(self, outlook: Outlook) -> Plan:
        change = ReleaseChange(outlook.cluster, outlook.generation)
        plan = upgrade.forecast(
            outlook.session, outlook.consent, change, self.request, outlook.state, outlook.today
        )
        outlook.cluster = at_release(outlook.cluster, self.request.target)
        outlook.state = foresight.at_version(outlook.desired, outlook.state)
        return plan

    def run(self, session: Session, consent: Consent) -> Plan:
        return upgrade.upgrade(session, consent, self.request)


@dataclass(frozen=True)
class UninstallClients:
    names: tuple[str, ...]

    def forecast(self, outlook: Outlook) -> Plan:
        return uninstall.plan(outlook.session, self.names)

    def run(self, session: Session, consent: Consent) -> Plan:
        return uninstall.uninstall(session, consent, self.names)


@dataclass(frozen=True)
class ReplaceSecrets:
    """`Deploy` then finds the earlier certificates unused, and revokes them."""

    names: tuple[str, ...]

    def forecast(self, outlook: Outlook) -> Plan:
        plan, complete = new_secrets.plan(outlook.session, self.names)
        revoked = foresee_exposed(outlook.session, outlook.desired, outlook.state, complete)
        if revoked.targets:
            outlook.generation = revoked.as_planned(outlook.desired).generation
        stays_valid = bool(revoked.notes)  # as under an external CA
        return revoked.shown_in(replace(plan, incomplete=plan.incomplete or stays_valid))

    def run(self, session: Session, consent: Consent) -> Plan:
        return new_secrets.replace_secrets(session, consent, self.names)


@dataclass(frozen=True)
class Deploy:
    """All that is left, such as settings, auth and revocations."""

    inventory: ClusterSpec

    def forecast(self, outlook: Outlook) -> Plan:
        secrets = shared_secrets.needed_names(self.inventory, outlook.generation.leaves)
        generation = replace(outlook.generation, unsaved_changes=()).with_auth_secrets(*secrets)
        return deploy.forecast(
            outlook.session, outlook.consent, DesiredState(self.inventory, generation), outlook.state
        )

    def run(self, session: Session, consent: Consent) -> Plan:
        return deploy.deploy(replace(session, cluster=self.inventory), consent)
