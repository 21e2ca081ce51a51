"""Test new settings by starting etcd briefly, as its unit would, before any member depends on them."""

import re
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, replace

from ....desired.etcd import logs, settings
from ....desired.host import build_host_spec
from ....desired.host.spec import FileSpec, HostSpec
from ....desired.inventory.model import ClusterSpec, NodeSpec, TlsSpec, Version, url
from ....desired.layout import Layout
from ....observed.data.location import directory
from ....observed.member.ports import as_running
from ....observed.state import ClusterState, HostState
from ....plan.step import ignore_progress
from ....plan.steps.trial_start import PKI, TrialStart
from ....remote.host import Host
from ....values.groups import grouped
from ....values.secret import Secret
from ...session.session import Session
from ..desired_state import DesiredState

IDENTITY_FLAGS = (
    "name",
    "initial-cluster",
    "initial-cluster-state",
    "initial-advertise-peer-urls",
    "advertise-client-urls",
    "listen-peer-urls",
    "listen-client-urls",
)
"""Flags for a member's identity and addresses. A trial start must not use them."""


@dataclass(frozen=True)
class TrialHost:
    """The host on which a node's settings are tested."""

    node: NodeSpec
    certificates: tuple[FileSpec, ...] = ()
    """The desired certificates that the host does not have yet."""
    first: bool = False
    """Whether everything was just installed there, and etcd never ran."""


def trial_starts(
    desired: DesiredState,
    state: ClusterState,
    names: Collection[str],
    places: Mapping[str, str] | None = None,
) -> Iterator[TrialStart]:
    """Yield a trial start for each of these nodes, on its own host or on the one that `places` names for it."""
    for node in desired.cluster.nodes:
        if node.name in names:
            trial_node = desired.cluster.node((places or {}).get(node.name, node.name))
            host = state.hosts[trial_node.name]
            place = TrialHost(trial_node, _missing_certificates(desired, trial_node.name, host))
            yield _trial_step(desired, state, desired.spec(node, host, formed=True), place)


def first_trial_start(desired: DesiredState, state: ClusterState, spec: HostSpec) -> TrialStart:
    """Return the trial start for a host where everything was just installed, and etcd never ran."""
    return _trial_step(desired, state, spec, TrialHost(desired.cluster.node(spec.node), first=True))


def refuse_unstartable(
    session: Session, desired: DesiredState, state: ClusterState, names: Collection[str]
) -> None:
    """Refuse settings that etcd rejects, before any member is touched.

    If a host lacks the version or the user, another host tests its settings. If no host has both, nothing is tested.
    """
    version = str(desired.cluster.version)
    able_hosts = [name for name, host in state.hosts.items() if version in host.releases and host.user_exists]
    places = {name: name if name in able_hosts else able_hosts[0] for name in names if able_hosts}
    if places and session.ui.skips("whether etcd starts with the new unit and settings"):
        return
    trials = grouped((step.host, step) for step in trial_starts(desired, state, tuple(places), places))

    def run_trials(host: Host) -> None:
        for step in trials[host.name]:
            step.run(host, ignore_progress)

    session.fleet.each(run_trials, tuple(trials), doing="checking that etcd accepts its settings")


def _trial_step(desired: DesiredState, state: ClusterState, spec: HostSpec, place: TrialHost) -> TrialStart:
    """Plan one trial. It always uses TLS: every host has certificates, even if its member does not use them yet."""
    cluster = replace(desired.cluster, tls=TlsSpec())
    trial_node = place.node
    node = cluster.node(spec.node)
    flags = build_host_spec.flags(cluster, node, desired.membership(node))
    installed_pki = cluster.paths.certificates
    pki = PKI if place.certificates else installed_pki  # PKI: the trial's own copy of the missing ones
    on_own_host = spec.node == trial_node.name
    dirs = cluster.paths.directories  # for data and WAL
    given_to_user = dirs_to_chown(spec, state.hosts[trial_node.name])
    missing_dirs: Collection[str] | None = None  # on another node's host, any may be missing
    if place.first:
        missing_dirs = ()
    elif on_own_host:
        missing_dirs = (cluster.paths.config, *dirs, *logs.directories(flags))
    writable_dirs = [f"{path}/." for path in dirs if path not in given_to_user]  # `/.` follows a link
    # Members would reject unsigned placeholder certificates.
    has_placeholders = bool(desired.generation.pending_requests)
    peers = () if has_placeholders else tuple(_healthy_peer_urls(desired, state, trial_node.name))
    return TrialStart(
        trial_node.name,
        str(cluster.version),
        cluster.user,
        unit=_unit_with_optional(spec, missing_dirs),
        release=Layout.release(cluster.version),
        name=spec.node,
        address=f"[{trial_node.bind_address}]" if ":" in trial_node.bind_address else trial_node.bind_address,
        words=tuple(
            word.replace(f"={installed_pki}/", f"={pki}/") for word in _trial_flags(flags, trial_node)
        ),
        trial_only_flags=_single_member_flags(cluster.version, flags),
        pki=pki,
        certificates=place.certificates,
        enters=_nearest_to_certificates(cluster, state.hosts[trial_node.name]),
        writes=(*writable_dirs, *logs.files(flags)) if on_own_host else (),
        peers=peers,
        is_first_start=place.first,
        adopting=bool(state.hosts[trial_node.name].old_unit),
    )


def dirs_to_chown(spec: HostSpec, host: HostState) -> set[str]:
    """Name the directories that are given to etcd's user before the start, such as a new disk that root owns."""
    pairs = ((folder, directory(host, folder.path)) for folder in spec.dirs)
    return {folder.path for folder, present in pairs if present and present.owner != folder.owner}


def _nearest_to_certificates(cluster: ClusterSpec, host: HostState) -> str:
    """Name the last directory on the way to the certificates that etcd's user can enter before any repair."""
    nearest = "/"
    for path in (cluster.paths.config, cluster.paths.pki):
        present = directory(host, path)
        if present is None or present.kind != "directory" or not present.holds_files_for(cluster.user):
            break
        nearest = path
    return nearest


def _unit_with_optional(spec: HostSpec, missing: Collection[str] | None) -> str:
    """Return the unit's text with systemd's `-` (may be absent) before the `missing` directories. None means all."""

    def may_be_missing(path: str) -> bool:
        return path.startswith("/") and (missing is None or path in missing)

    def with_optional_paths(match: re.Match[str]) -> str:
        key, value = match.groups()
        paths = (f"-{path}" if may_be_missing(path) else path for path in value.split(" "))
        return f"{key}={' '.join(paths)}"

    text = next(file.data.decode() for file in spec.files if file.path == Layout.UNIT)
    return re.sub(r"(?m)^(Read(?:Write|Only)Paths)=(.*)$", with_optional_paths, text)


def _trial_flags(flags: Mapping[str, str], place: NodeSpec) -> Iterator[str]:
    """Return the flags for a start in the working directory, without the member's identity."""
    overrides = {
        "data-dir": "data",
        "wal-dir": "wal",
        "listen-metrics-urls": url(place.bind_address, port=0),
        "log-output": "stderr",
        "log-outputs": "stderr",
        "initial-cluster-token": "rehearsal",
    }
    if flags.get("enable-log-rotation") == "true":
        overrides["log-outputs"] = "stderr,log"  # rotation needs a file, or etcd exits at once
    for name, value in sorted(flags.items()):
        if name not in IDENTITY_FLAGS and name not in settings.SKIP_SAN:
            yield f"--{name}={overrides.get(name, value)}"


def _single_member_flags(version: Version, flags: Mapping[str, str]) -> tuple[str, ...]:
    """Return the flags that let a single member become ready at once and log its errors."""
    # A trial start ignores the source address of peers: `preflight` checks the network.
    skip_san = next(name for name in settings.SKIP_SAN if settings.flags()[name].known_to(version))
    log_format = ("--log-format=json",) if "log-format" in flags else ()
    quick = ("--heartbeat-interval=10", "--election-timeout=100")
    return (*quick, "--logger=zap", "--log-level=info", *log_format, f"--{skip_san}=true")


def _missing_certificates(desired: DesiredState, name: str, host: HostState) -> tuple[FileSpec, ...]:
    """Return the desired certificates that a host lacks. If they are placeholders, the CA files trust these too."""
    files = desired.generation.node_files(name)
    current = desired.cluster.paths.certificates
    link = host.paths.get(current)
    gone = any(path.startswith(f"{current}/") for path in host.missing_files)
    if link and link.target == build_host_spec.generation(files) and not gone:  # the link has their hash
        return ()
    return tuple(
        FileSpec(f"{PKI}/{file}", _add_trust(desired, file, content), mode=0o640, group=desired.cluster.user)
        for file, content in files.items()
    )


def _add_trust(desired: DesiredState, file: str, content: bytes | Secret) -> bytes | Secret:
    if isinstance(content, Secret) or not file.endswith("ca.crt"):
        return content
    return content + desired.generation.placeholder_trust


def _healthy_peer_urls(desired: DesiredState, state: ClusterState, but: str) -> Iterator[str]:
    """List the peer URLs of the other healthy members that use TLS."""
    for node in desired.cluster.nodes:
        host = state.serving.get(node.name)
        if host is None or node.name == but:
            continue
        running = as_running(desired.cluster, host)
        if not running.tls.plain_peers:
            yield url(node.advertised, running.ports.peer)
