"""The steps that every kind of deploy is made of. Pure."""

from collections.abc import Iterable, Iterator

from ...desired.host.spec import HostSpec
from ...observed.state import HostState
from ...plan.reconcile import files
from ...plan.step import Note, Plan, Stage, Step
from ...plan.steps.install import InstallRelease, UnpackPackage
from ...plan.steps.node import CreateUser, RestartEtcd, StartEtcd
from ...values.quantities import pluralize
from ..releases.acquire import Archive
from .desired_state import DesiredState, runs_outdated
from .switch_certificates import has_other_bundle


def install_steps(desired: DesiredState, spec: HostSpec, host: HostState) -> list[Step]:
    """Return the steps that bring a host's user, release and files to what is wanted."""
    steps: list[Step] = []
    if not host.user_exists:
        steps.append(CreateUser(spec.node, desired.cluster.user, desired.cluster.paths.data))
    return steps + release_steps(desired, host) + files(spec, host, _new_at_start(desired, host))


def _new_at_start(desired: DesiredState, host: HostState) -> Iterator[str]:
    """Name what is new for the member at its next start, besides the text of its unit."""
    version = str(desired.cluster.version)
    if release_steps(desired, host) or (host.endpoint and str(host.endpoint.version) != version):
        yield f"etcd {version}"
    if has_other_bundle(desired, host.node, host):
        yield "the new list of trusted CAs"


def release_steps(desired: DesiredState, host: HostState) -> list[Step]:
    """Return the step that gives a host the wanted version, or a newer build of it; none if it has that."""
    version = str(desired.cluster.version)
    build = desired.package(host)  # the version of the distribution's package; empty for an archive
    if build and (version not in host.releases or build != host.builds.get(version)):
        return [UnpackPackage(host.node, version, build)]
    if version not in host.releases and isinstance(archive := desired.archives[host.arch], Archive):
        return [InstallRelease(host.node, version, archive.path, archive.sha256, archive.origin)]
    return []


def start_or_restart(spec: HostSpec, host: HostState) -> list[Step]:
    """Return a start if etcd does not run, a restart if it runs with an outdated configuration, and else nothing."""
    if not host.unit.running:
        return [StartEtcd(spec.node, wait=True)]
    return [RestartEtcd(spec.node)] if runs_outdated(spec, host.unit) else []


def deploy_plan(desired: DesiredState, stages: Iterable[Stage], notes: tuple[str | Note, ...]) -> Plan:
    """Make a plan of the stages that have steps."""
    node_count = pluralize(len(desired.cluster.nodes), "node")
    title = f"deploy {desired.cluster.name}: etcd {desired.cluster.version} on {node_count}"
    with_steps = tuple(stage for stage in stages if stage.steps)
    return Plan(title, with_steps, notes, if_empty="every host matches the inventory")
