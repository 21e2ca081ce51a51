"""The desired state of a deploy, and how it compares with what runs. Pure."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from typing import Literal

from ...desired.host.build_host_spec import BOOTSTRAP_ONLY, Membership, host_spec
from ...desired.host.identity import Identity, cluster_id, member_id
from ...desired.host.render import FOUNDING_ARGUMENTS
from ...desired.host.spec import DirSpec, FileSpec, HostSpec, LinkSpec, Platform
from ...desired.inventory.model import ClusterSpec, NodeSpec
from ...desired.layout import Layout
from ...observed.host.file_state import PathState
from ...observed.host.unit_state import UnitState
from ...observed.state import ClusterState, HostState
from ...pki.generation import Generation
from ..releases.distribution import Packages, Source


@dataclass(frozen=True)
class DesiredState:
    """All that a plan is computed from, besides the observation."""

    cluster: ClusterSpec
    generation: Generation  # the certificates, keys and cluster token
    archives: Mapping[str, Source] = field(default_factory=dict)
    """Where the release comes from, by architecture; only where a host lacks it."""
    moving: frozenset[str] = frozenset()
    """Nodes whose members may move to another address. Any member may move to another port."""
    defer_replacements: bool = False
    """Whether to leave members that must be replaced untouched until the others are back."""
    enables_tls: bool = False
    """Whether TLS may be turned on for the members. Only `deploy` has the steps for that."""
    applies_names: bool = True
    """Whether the certificates must have the inventory's names. A renewal like for like keeps those that are in use."""

    def spec(self, node: NodeSpec, host: HostState, *, formed: bool) -> HostSpec:
        """Return the host's desired state. Pass `formed=False` for a founding member that has never started."""
        is_founding = not formed or self._keeps_founding_unit(host)
        membership = self.membership(node, "new" if is_founding else "existing")
        return self.spec_as(node, host, replace(membership, identity=self._marker(node, host)))

    def membership(self, node: NodeSpec, state: Literal["new", "existing"] = "existing") -> Membership:
        """Return the token and the certificates by which a node belongs to the cluster."""
        return Membership(self.generation.token, state, self.generation.node_files(node.name))

    def spec_as(self, node: NodeSpec, host: HostState, membership: Membership) -> HostSpec:
        """Return the host's desired state with this membership."""
        build = self.package(host) or host.builds.get(str(self.cluster.version), "")
        platform = Platform(host.arch, host.systemd, host.dropins_hash, build, host.selinux)
        return host_spec(self.cluster, node, membership, platform)

    def package(self, host: HostState) -> str:
        """Return the version of the distribution's package that a host is to get; empty if it gets none."""
        source = self.archives.get(host.arch)
        return source.builds.get(host.node, "") if isinstance(source, Packages) else ""

    def _keeps_founding_unit(self, host: HostState) -> bool:
        """Whether the host keeps the unit of its first start.

        Once the marker exists, that unit starts etcd as a member of an existing cluster, so it need not be rewritten.
        """
        unit = host.paths.get(Layout.UNIT)
        marker = host.paths.get(self.cluster.paths.marker)
        marked = marker is not None and marker.target == "identity"  # the marker is a link to that file
        return marked and unit is not None and FOUNDING_ARGUMENTS in (unit.text or "")

    def _marker(self, node: NodeSpec, host: HostState) -> bytes:
        """Return the identity file's content, with the IDs that the member reports, has had, or will get as a founder."""
        if host.cluster_id is not None and host.member_id is not None:
            ids = host.cluster_id, host.member_id
        elif host.marker:
            ids = host.marker.cluster_id, host.marker.member_id
        else:
            ids = self.bootstrap_ids(node)
        cluster, member = ids
        return Identity(self.cluster.name, f"{cluster:x}", f"{member:x}", node.name).encode()

    def bootstrap_member_id(self, node: NodeSpec) -> int:
        """Return the id that a node's member has if it is a founding member."""
        _, member = self.bootstrap_ids(node)
        return member

    def bootstrap_ids(self, node: NodeSpec) -> tuple[int, int]:
        """Return the cluster id and the member id that etcd derives from peer URLs and token."""
        token = self.generation.token
        members = {
            founder.name: member_id([self.cluster.peer_url(founder)], token) for founder in self.cluster.nodes
        }
        return cluster_id(list(members.values())), members[node.name]


def runs_outdated(spec: HostSpec, unit: UnitState) -> bool:
    """Whether the running process was started with something other than the desired state.

    This is observed, never remembered: from the digest in its environment, its program, and its command line. The digest
    alone is not enough. A unit that was edited by hand still has it, and systemd may start etcd between the writes of
    the links and of the unit.
    """
    linked_releases = {Layout.release_of(link.target) for link in spec.links}
    release = Layout.release_of(unit.program or "")
    if release and release not in linked_releases:
        return True
    if unit.flags is None:
        return unit.digest != spec.digest
    return unit.digest != spec.digest or without_bootstrap_flags(unit.flags) != spec.flags


def without_bootstrap_flags(flags: Iterable[str]) -> set[str]:
    """Drop the flags that only a bootstrap reads. They change in units, but need no restart."""
    return {flag for flag in flags if flag.partition("=")[0].lstrip('"-') not in BOOTSTRAP_ONLY}


def flags_in_unit(text: str) -> set[str]:
    """Return the flags as a unit of ours spells them, without those of a bootstrap."""
    lines = (line.strip().removesuffix(" \\") for line in text.splitlines())
    return without_bootstrap_flags(line for line in lines if line.startswith(("--", '"--')))


def as_paths(spec: HostSpec) -> dict[str, PathState]:
    """Return the paths as they would be observed on a host in the desired state."""
    return paths_of(spec.dirs, spec.files, spec.links)


def paths_of(
    dirs: Iterable[DirSpec], files: Iterable[FileSpec], links: Iterable[LinkSpec]
) -> dict[str, PathState]:
    paths = {folder.path: PathState("directory", folder.mode, folder.owner, folder.group) for folder in dirs}
    for link in links:
        paths[link.path] = PathState("link", 0o777, "root", "root", target=link.target)
    for file in files:
        text = None if file.secret else file.data.decode("utf-8", "replace")
        paths[file.path] = PathState("file", file.mode, file.owner, file.group, sha256=file.sha256, text=text)
    return paths


def as_deployed(desired: DesiredState, state: ClusterState) -> ClusterState:
    """Return the state as if every host had been deployed and its member restarted."""
    hosts = {}
    for name, host in state.hosts.items():
        spec = desired.spec(desired.cluster.node(name), host, formed=True)
        pid = host.unit.pid or 1  # a member that is down will have been started
        restarted = replace(host.unit, pid=pid, program=None, digest=spec.digest, flags=tuple(spec.flags))
        builds = host.builds
        if build := desired.package(host):
            builds = {**builds, str(desired.cluster.version): build}
        hosts[name] = as_written(replace(host, unit=restarted, builds=builds), spec)
    return replace(state, hosts=hosts)


def as_written(host: HostState, spec: HostSpec) -> HostState:
    """Return the host's state as if its files had been written, for planning the next stage."""
    unit = replace(host.unit, enabled="enabled", needs_reload=False)
    return replace(host, paths={**host.paths, **as_paths(spec)}, user_exists=True, unit=unit)
