"""Our own installation: the inventory says what every host must have. `Installation` documents the methods."""

import shlex
from collections.abc import Collection, Iterator
from dataclasses import dataclass, replace
from typing import Self

from ...desired.host.spec import FileSpec
from ...desired.layout import Layout
from ...errors import Refused
from ...observed.state import ClusterState, Data, HostState
from ...pki.renewal import refuse_other_nodes
from ...plan.step import Note, Plan, Stage, Step
from ...plan.steps.install import InstallRelease, UnpackPackage
from ...plan.steps.next_start import TryNextStart
from ...plan.steps.node import CreateUser, InstallUnit, WriteFiles
from ...remote.runners import OUR_UNIT
from ...values.secret import Login
from .. import tokens
from ..rollout import apply, restore_state
from ..rollout.checks.safety import refuse_non_members, refuse_unrestorable
from ..rollout.desired_state import DesiredState, as_paths
from ..rollout.host_notes import HostNote, missed_endings
from ..rollout.install import install_steps
from ..rollout.lost_certificates import require_certificates
from ..rollout.plan_notes import with_signing_notes
from ..rollout.restore_state import MovedAside, RestoreNote
from ..rollout.trials.new_settings import trial_starts
from ..session.checkout import new_key_dangers
from ..session.session import Session, require_addresses
from .interface import Installation, MemberSettings

_HARMLESS_STEPS = (CreateUser, InstallRelease, UnpackPackage)
"""The steps of an installation that may run while the old member serves."""


@dataclass(frozen=True)
class OurInstallation(Installation):
    """The installation of a cluster that we manage. A rebuild (a restore, say) installs etcd, so hosts may be blank."""

    prepared: DesiredState | None = None
    """The desired state, set by `for_rebuild` or `for_restart`. It needs the certificate store, which `start` may lack."""

    @property
    def desired(self) -> DesiredState:
        if self.prepared is None:
            raise RuntimeError("a rebuild was planned without `for_rebuild`")
        return self.prepared

    def for_rebuild(self, *, moving: bool = False) -> tuple[Self, ClusterState]:
        desired = DesiredState(require_addresses(self.cluster), self.session.certs.prepare(moving=moving))
        return replace(self, prepared=desired), apply.observe(self.session, desired)

    def member(self, state: ClusterState, node: str) -> MemberSettings:
        cluster = self.cluster
        host = state.hosts[node]
        installed = host.installed
        return MemberSettings(
            name=node,
            peer_urls=(cluster.peer_url(cluster.node(node)),),
            user=cluster.user,
            data=cluster.paths.data,
            wal=cluster.paths.wal or "",
            config=cluster.paths.config,
            initial_cluster=installed.initial_cluster if installed and host.data is Data.MEMBER else (),
        )

    def with_release(self, state: ClusterState, *, dry_run: bool) -> Self:
        return replace(self, prepared=apply.with_archives(self.session, self.desired, state, dry_run=dry_run))

    def tool_steps(self, state: ClusterState, node: str) -> Iterator[Step]:
        steps = self._install_steps(state, node, identity=b"")  # none of the steps kept writes the identity
        yield from (step for step in steps if isinstance(step, _HARMLESS_STEPS))
        if any(isinstance(step, InstallUnit) for step in steps):
            # The old members are about to stop, so the trial of the new unit does not connect to them.
            yield from (replace(trial, peers=()) for trial in trial_starts(self.desired, state, [node]))

    def etcdctl_command(self, node: str, *words: str) -> str:
        return shlex.join(["sudo", f"{self.cluster.paths.etcdctl}.sh", *words])

    def for_restart(self) -> tuple[Self, ClusterState]:
        desired = DesiredState(require_addresses(self.cluster), require_certificates(self.session))
        return replace(self, prepared=desired), apply.observe(self.session, desired, links=True)

    def refuse_unrestartable(self, state: ClusterState, nodes: Collection[str]) -> None:
        refuse_non_members(self.desired, state)

    def restart_trials(self, state: ClusterState, nodes: Collection[str]) -> Iterator[Stage]:
        """Try the units of healthy members, unless a unit is known to be just what `deploy` has tried."""
        hosts = (state.hosts[name] for name in nodes)
        steps = tuple(
            TryNextStart(host.node, str(OUR_UNIT), config.data, config.paths.wal_dir, cwd="/", reloads=True)
            for host in hosts
            if (config := host.installed)
            and host.health.ok
            and not host.old_unit
            and self._may_be_edited(host)
        )
        if steps:
            yield Stage("Try the next start", steps)

    def _may_be_edited(self, host: HostState) -> bool:
        if host.dropins or self.prepared is None:
            return True
        desired = as_paths(self.desired.spec(self.cluster.node(host.node), host, formed=True))
        unit = host.paths.get(Layout.UNIT)
        return unit is None or unit.sha256 != desired[Layout.UNIT].sha256

    def restart_notes(self) -> Iterator[str | Note]:
        return tokens.restart_notes(self.session)

    def refuse_unrestorable(self, state: ClusterState) -> None:
        refuse_unrestorable(self.desired, state)

    def setup_steps(self, state: ClusterState, node: str, identity: bytes) -> list[Step]:
        steps = self._install_steps(state, node, identity)
        return [step for step in steps if not isinstance(step, _HARMLESS_STEPS)]

    def with_certificates(self) -> Self:
        certs = self.session.certs
        left_out = self.desired.generation.nodes - {node.name for node in self.cluster.nodes}
        generation = certs.issue(certs.without_nodes(self.desired.generation, left_out, is_cleaned=False))
        return replace(self, prepared=replace(self.desired, generation=generation))

    @property
    def login(self) -> Login | None:
        return self.desired.generation.login

    def rebuild_warnings(self, state: ClusterState, *, auth: bool | None) -> Plan:
        plan = tokens.stale_tokens(self.session, state, in_backup=auth)
        plan = plan.with_notes(tokens.rebuild_notes(self.session, in_backup=auth))
        plan = plan.with_notes(_certificate_notes(self.session, self.desired))
        if self.desired.generation.new_authorities:
            plan = plan.with_dangers(new_key_dangers(self.cluster))
        return with_signing_notes(plan, self.desired)

    def read_note(self, state: ClusterState) -> RestoreNote | None:
        return restore_state.read_note(self.cluster, state)

    def read_restore_note_at_login(self) -> RestoreNote | None:
        return restore_state.read_restore_note_at_login(self.session)

    def write_note(self, note: RestoreNote, title: str) -> Stage:
        path = self.cluster.paths.restore_note
        subject = "where the old data is kept"
        if note.next_run_began:
            subject = "that a later task has begun"
        elif not note.switching:
            subject = "that the task has finished" if note.done else "that the data is in place"
        file = FileSpec(path, note.encode())
        steps = tuple(WriteFiles(node, f"record in {path} {subject}", (file,)) for node in note.hosts)
        return Stage(title, steps)

    def end_note(self, note: RestoreNote, title: str) -> Stage:
        return Stage(title, tuple(self._ending_step(node, HostNote.ended(note.stamp)) for node in note.hosts))

    def steps_for_returned_hosts(self) -> Iterator[Step]:
        for node, note in missed_endings(restore_state.notes_at_login(self.session)).items():
            yield self._ending_step(node, note)

    def moved_aside(self, note: RestoreNote, state: ClusterState) -> dict[str, MovedAside]:
        return restore_state.read_moved_aside(self.cluster, note, self.session.observe)

    def _ending_step(self, node: str, note: HostNote) -> Step:
        path = self.cluster.paths.restore_note
        return WriteFiles(node, f"record in {path} that the task has ended", (FileSpec(path, note.encode()),))

    def _install_steps(self, state: ClusterState, node: str, identity: bytes) -> list[Step]:
        host = state.hosts[node]
        spec = self.cluster.node(node)
        membership = replace(self.desired.membership(spec), identity=identity)
        return install_steps(self.desired, self.desired.spec_as(spec, host, membership), host)


def _certificate_notes(session: Session, desired: DesiredState) -> Iterator[str | Note]:
    """Warn of a new CA, and of a move to hosts that the certificates do not name."""
    name = desired.cluster.name
    stored = session.certs.load()
    if desired.generation.new_authorities:
        yield f"there are no certificates of {name} on this computer or next to this backup: a new CA will be created"
    try:
        if stored and not session.access.proven_by_host:
            refuse_other_nodes(stored, desired.cluster)
    except Refused:  # the stored certificates are for other hosts
        yield Note.loss(
            f"none of these hosts was in {name} before: keep the old members off for good, or you will have two live "
            "clusters"
        )
