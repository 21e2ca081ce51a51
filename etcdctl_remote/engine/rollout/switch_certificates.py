"""Change the leaf certificates of running members: no restart, one member at a time. Pure.

etcd reads certificate and key at every handshake, so switching one symbolic link is enough. Only a new connection shows
that the switch has worked. "The store" is the folder of certificates on this computer.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import replace

from ...desired.host.build_host_spec import REVOCATION_LISTS, revocation_suffix, same_but_for_lists
from ...desired.host.spec import DirSpec, FileSpec, HostSpec, LinkSpec
from ...desired.inventory.model import ClusterSpec, NodeSpec
from ...errors import Refused
from ...observed.state import ClusterState, HostState
from ...pki import crl, shared_secrets
from ...pki.generation import Generation
from ...pki.profiles import Kind
from ...plan import conditions
from ...plan.reconcile import files
from ...plan.step import Gate, Plan, Stage, StageKind
from ...plan.steps.node import WriteFiles
from .desired_state import DesiredState

DEADLINE = 60.0
"""Seconds to wait for a member to serve the certificates on its disk. It does so at the next connection."""

BUNDLES = ("ca.crt", "peer-ca.crt")  # the files with the trusted CAs, which etcd reads only at its start


def split_off_pki(desired: DesiredState, spec: HostSpec) -> tuple[HostSpec, HostSpec]:
    """Split a host's desired state into its certificates and the rest."""
    root = desired.cluster.paths.pki

    def is_in_pki(item: FileSpec | DirSpec | LinkSpec) -> bool:
        return item.path == root or item.path.startswith(f"{root}/")

    def part(inside: bool) -> HostSpec:
        return replace(
            spec,
            dirs=tuple(item for item in spec.dirs if is_in_pki(item) is inside),
            files=tuple(item for item in spec.files if is_in_pki(item) is inside),
            links=tuple(item for item in spec.links if is_in_pki(item) is inside),
        )

    return part(inside=True), part(inside=False)


def write_steps(desired: DesiredState, spec: HostSpec, host: HostState) -> tuple[WriteFiles, ...]:
    """Return the step that brings a host's certificates to what is wanted; none if nothing differs."""
    certificates, _ = split_off_pki(desired, spec)
    writes = [step for step in files(certificates, host) if isinstance(step, WriteFiles)]
    return tuple(replace(step, title=_title(desired, spec, host)) for step in writes)


def switch(
    desired: DesiredState, node: NodeSpec, steps: tuple[WriteFiles, ...], serve: Collection[str]
) -> Stage:
    """Change one member's certificates while all of `serve` are healthy. Done once it serves the new ones."""
    return Stage(
        f"Switch {node.name} to its new certificates",
        steps,
        gate=conditions.all_serve(serve),
        until=conditions.all_gates(shows(desired, node.name), conditions.all_serve([node.name])),
        deadline=DEADLINE,
        probed_nodes=(node.name,),
        kind=StageKind.SWITCH_CERTIFICATES,
    )


def switched_members(plan: Plan) -> tuple[str, ...]:
    """Name the members whose leaves a plan changes while they run."""
    switches = (stage for stage in plan.stages if stage.kind is StageKind.SWITCH_CERTIFICATES)
    return tuple(host for stage in switches for host in stage.hosts)


def restarted_members(plan: Plan) -> tuple[str, ...]:
    """Name the members that a plan restarts one by one. A new connection verifies their certificates."""
    other_stages = (stage for stage in plan.stages if stage.kind is not StageKind.SWITCH_CERTIFICATES)
    return tuple(name for stage in other_stages for name in stage.probed_nodes)


def shows(desired: DesiredState, node: str) -> Gate:
    """Require that a member presents the desired certificates on both ports, and is connected to its peers."""
    return conditions.shows(node, *_fingerprints(desired, node))


def why_not_shown(desired: DesiredState, state: ClusterState, node: str) -> str:
    """Say why a member does not serve the desired certificates; empty if it does."""
    return conditions.why_not_shown(state, node, *_fingerprints(desired, node))


def not_shown(desired: DesiredState, state: ClusterState, nodes: Iterable[str]) -> dict[str, str]:
    return {node: why for node in nodes if (why := why_not_shown(desired, state, node))}


def describe_not_shown(reasons: Mapping[str, str]) -> str:
    """Join several members' reasons for not serving the desired certificates; empty if there are none."""
    return "; ".join(f"{name}: {why}" for name, why in reasons.items())


def _fingerprints(desired: DesiredState, node: str) -> tuple[str, str]:
    server = desired.generation.leaf(node, Kind.SERVER).fingerprint
    peer = desired.generation.leaf(node, Kind.PEER).fingerprint
    return server, peer


def linked_to(desired: DesiredState, spec: HostSpec, host: HostState) -> bool:
    """Whether the host's link points to the wanted certificates, even if their files are missing or damaged."""
    current = desired.cluster.paths.certificates
    target = {link.path: link.target for link in spec.links}[current]
    return current in host.paths and host.paths[current].target == target


def file_faults(desired: DesiredState, spec: HostSpec, host: HostState) -> Iterator[str]:
    """Describe each file of the desired certificates that is missing or differs from the issued one."""
    if linked_to(desired, spec, host):
        certificates, _ = split_off_pki(desired, spec)
        for file in certificates.files:
            present = host.paths.get(file.path)
            name = file.path.rpartition("/")[2]
            if present is None:
                yield f"{name} is missing"
            elif present.sha256 != file.sha256:
                yield f"{name} is not the one that was issued"
            elif (present.mode, present.owner, present.group) != (file.mode, file.owner, file.group):
                rights = f"{present.mode:04o} {present.owner}:{present.group}"
                rights_by_auth = ("0600 root:root", f"0640 root:{desired.cluster.user}")
                if name == "etcdctl.key" and rights in rights_by_auth:
                    yield f"{name} is for root alone only while `auth` is on"
                else:
                    yield f"{name} has the wrong mode or owner ({rights})"


def with_deployed_auth(desired: DesiredState, state: ClusterState) -> DesiredState:
    """Ignore an edit of `auth` that is not deployed, for a plan that writes only certificates.

    `auth` decides who may read etcdctl's key. That must change together with etcd's users and the backup's unit.
    """
    path = f"{desired.cluster.paths.certificates}/etcdctl.key"
    modes = {host.paths[path].mode for host in state.hosts.values() if path in host.paths}
    if modes not in ({0o600}, {0o640}):  # the key is 0600 with auth, and 0640 without
        return desired  # the hosts disagree, or have no such key
    return replace(desired, cluster=replace(desired.cluster, auth=modes == {0o600}))


def has_other_bundle(desired: DesiredState, node: str, host: HostState) -> bool:
    """Whether the CA bundles in use on a host are known and differ from the desired ones."""
    current = desired.cluster.paths.certificates
    contents = desired.generation.node_files(node)
    for name in BUNDLES:
        present = host.paths.get(f"{current}/{name}")
        if present and present.sha256 is not None and present.sha256 != FileSpec("", contents[name]).sha256:
            return True
    return False


def runs_as_desired(desired: DesiredState, node: str, host: HostState) -> bool:
    """Whether a member has the desired digest, apart from its revocation lists: it reads those at each connection."""
    spec = desired.spec(desired.cluster.node(node), host, formed=True)
    return same_but_for_lists(host.unit.digest, spec.digest)


def running_with_other_cas(desired: DesiredState, state: ClusterState) -> tuple[str, ...]:
    """Name the members that would have to restart to load the desired CA bundles.

    The digest is a hash of all that etcd read at its start. During a CA replacement, any other digest counts.
    """
    return tuple(
        name
        for name, host in state.hosts.items()
        if host.unit.running
        and not runs_as_desired(desired, name, host)
        and (desired.generation.rotation is not None or has_other_bundle(desired, name, host))
    )


def lists_in_use(state: ClusterState) -> dict[str, list[str]]:
    """Name the lists of revoked certificates that each running member was started with."""
    return {
        name: _lists_in(host.unit.flags)
        for name, host in state.hosts.items()
        if host.unit.running and host.unit.flags
    }


def started_before_revocation(generation: Generation, state: ClusterState) -> list[str]:
    """Name the running members that were not started with the store's lists of revoked certificates."""
    suffix = revocation_suffix(generation.revocations.files)
    digests = {name: host.unit.digest for name, host in state.hosts.items() if host.unit.running}
    return [name for name, digest in digests.items() if digest and not digest.endswith(suffix)]


def _lists_in(flags: Collection[str]) -> list[str]:
    with_value = {flag.partition("=")[0] for flag in flags if "=" in flag}
    return [file for name, file in REVOCATION_LISTS.items() if f"--{name}" in with_value]


def refuse_lost_revocations(desired: DesiredState, state: ClusterState) -> None:
    """Refuse a store without the list of revoked certificates that members were started with.

    Without that file the members reject every client. Without the flag they would accept revoked certificates.
    """
    in_store = desired.generation.revocations.files
    lacking = {}
    for name, lists in lists_in_use(state).items():
        if missing := [file for file in lists if file not in in_store]:
            lacking[name] = f"runs with {', '.join(missing)}"
    if lacking:
        raise Refused.unchanged(
            f"certs/{desired.cluster.name} is older than a revocation: it lacks a list of revoked certificates that the "
            "members use. Without that list they would reject every connection",
            f"restore the newer certs folder (`certs.restore --from FILE`). If it is lost, {_import_advice(desired, state)}",
            lacking,
        )
    _refuse_older_lists(desired, state)
    refuse_other_secrets(desired, state)


def refuse_other_secrets(desired: DesiredState, state: ClusterState) -> None:
    """Refuse a store that lacks the nodes' JWT key or their login: members and tasks would be denied."""
    if other := other_secrets(desired.cluster, desired.generation, state):
        raise Refused.unchanged(
            f"certs/{desired.cluster.name} is older than etcd's auth: it lacks secrets that the nodes use",
            "restore the newer certs folder (`certs.restore --from FILE`), or run `certs.restore --from-hosts`, which "
            "adds them to this one",
            other,
        )


def other_secrets(cluster: ClusterSpec, generation: Generation, state: ClusterState) -> dict[str, str]:
    """Name the members with a shared secret that the store lacks. If one host's copy matches, the others are damaged."""
    present_and_former = (*generation.auth_secrets.items(), *generation.former_auth_secrets)
    sums_in_store = {FileSpec("", content).sha256 for _, content in present_and_former}  # only to hash
    for name, title in shared_secrets.TITLES.items():
        copies = {
            node: host.paths.get(f"{cluster.paths.certificates}/{name}") for node, host in state.hosts.items()
        }
        sums_on_hosts = {node: file.sha256 for node, file in copies.items() if file and file.sha256}
        if sums_on_hosts and sums_in_store.isdisjoint(sums_on_hosts.values()):
            return dict.fromkeys(sums_on_hosts, f"has another {title}")
    return {}


def _refuse_older_lists(desired: DesiredState, state: ClusterState) -> None:
    """Refuse a store whose list lacks certificates that the nodes reject: they would be accepted again."""
    reasons = {}
    for name, host in state.hosts.items():
        lines = []
        for port, file in crl.FILES.items():
            revoked = revoked_on_host(desired, host, file)
            if serials := desired.generation.revocations.would_unrevoke(port, revoked):
                lines.append(f"{file} revokes {', '.join(sorted(serials))}")
        if lines:
            reasons[name] = "; ".join(lines)
    if reasons:
        raise Refused.unchanged(
            f"certs/{desired.cluster.name} is older than a revocation: its list lacks certificates that are revoked on "
            "the nodes. They would be accepted again",
            f"restore the newer certs folder (`certs.restore --from FILE`). If it is lost, {_import_advice(desired, state)}",
            reasons,
        )


def _import_advice(desired: DesiredState, state: ClusterState) -> str:
    """Advise how to import the nodes' revocation lists into the store, all in one run."""
    revoked = {file: _revoked_on_any_host(desired, state, file) for file in crl.FILES.values()}
    lost = [
        serial
        for port, file in crl.FILES.items()
        for serial in desired.generation.revocations.would_unrevoke(port, revoked[file])
    ]
    if not lost:
        return "create a new list by running `certs.revoke --serial SERIAL` for each serial that was revoked"
    files = [file for file, serials in revoked.items() if serials]
    return (
        f"copy {' and '.join(files)} from a node ({desired.cluster.paths.certificates}), then run "
        f"`certs.revoke --serial {min(lost)} --crl {','.join(files)}` to import all revocations"
    )


def _revoked_on_any_host(desired: DesiredState, state: ClusterState, file: str) -> frozenset[str]:
    hosts = state.hosts.values()
    return frozenset(serial for host in hosts for serial in revoked_on_host(desired, host, file))


def revoked_on_host(desired: DesiredState, host: HostState, file: str) -> frozenset[str]:
    """Return the serials of a host's list; none where there is no list, or none that can be read."""
    present = host.paths.get(list_path(desired, file))
    try:
        return crl.parse_serials(present.content) if present and present.content else frozenset()
    except ValueError:
        return frozenset()


def list_path(desired: DesiredState, file: str) -> str:
    """Name the path by which a member reads a list of revoked certificates."""
    return f"{desired.cluster.paths.certificates}/{file}"


def bundle_paths(desired: DesiredState) -> tuple[str, ...]:
    """Name the paths to observe for the checks of the CA bundles, of `auth` and of the shared secrets."""
    names = (*BUNDLES, "etcdctl.key", *shared_secrets.TITLES)
    return tuple(f"{desired.cluster.paths.certificates}/{name}" for name in names)


def _title(desired: DesiredState, spec: HostSpec, host: HostState) -> str:
    current = desired.cluster.paths.certificates
    target = {link.path: link.target for link in spec.links}[current]
    faults = list(file_faults(desired, spec, host))
    certificates, _ = split_off_pki(desired, spec)
    if faults and not any(file.path in host.paths for file in certificates.files):
        # They may exist unseen: if a plan installs several sets of certificates in turn, only the first was observed.
        return f"install the certificates pki/{target} if they are missing"
    if faults:
        return f"fix the certificates: {', '.join(faults)}"
    return f"switch to the certificates pki/{target}"
