"""The steps that every kind of deploy is made of. Pure."""

from __future__ import annotations

from collections.abc import Iterable

from ...desired.host.spec import HostSpec
from ...observed.state import HostState
from ...plan.reconcile import files
from ...plan.step import Plan, Stage, Step
from ...plan.steps.node import CreateUser, InstallRelease, RestartEtcd, StartEtcd
from .desired_state import DesiredState, stale


def installing(want: DesiredState, spec: HostSpec, host: HostState) -> list[Step]:
    """Return the steps that bring a host's user, release and files to what is wanted."""
    steps: list[Step] = []
    if not host.user_exists:
        steps.append(CreateUser(spec.node, want.cluster.user, want.cluster.paths.data))
    version = str(want.cluster.version)
    if version not in host.releases:
        archive = want.archives[host.arch]
        steps.append(InstallRelease(spec.node, version, archive.path, archive.sha256, archive.size))
    return steps + files(spec, host)


def start_or_restart(spec: HostSpec, host: HostState) -> list[Step]:
    """Start what does not run; restart what runs with something else than we wrote."""
    if not host.unit.running:
        return [StartEtcd(spec.node, wait=True)]
    return [RestartEtcd(spec.node)] if stale(spec, host.unit) else []


def deploy_plan(want: DesiredState, stages: Iterable[Stage], notes: tuple[str, ...]) -> Plan:
    """Make a plan of the stages that have steps."""
    title = f"deploy {want.cluster.name}: etcd {want.cluster.version} on {len(want.cluster.nodes)} nodes"
    return Plan(title, tuple(stage for stage in stages if stage.steps), notes)
