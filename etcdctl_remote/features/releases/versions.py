"""The running, configured and newest etcd versions, and the advisories that affect the cluster."""

from collections.abc import Iterator
from dataclasses import dataclass

from ...desired.etcd import advisories, versions
from ...desired.etcd.advisories import Hit
from ...desired.inventory.abilities import allows
from ...desired.inventory.model import ClusterSpec, Version
from ...engine.releases.distribution import Offer, ask_for_offer
from ...engine.rollout.checks.release import command_to_change, release_of, unreleased_advice, version_of
from ...engine.rollout.checks.safety import refuse_unreachable
from ...engine.rollout.stability import SHORT_SETTLE, observe_stable
from ...engine.session.session import Session
from ...errors import Refused
from ...observed.diagnosis.mixed_versions import advise_one_version, downgrade_notes
from ...observed.state import ClusterState
from ...values.codes import Coded
from . import upgrade_path


@dataclass(frozen=True)
class NodeVersion:
    name: str
    runs: Version | None
    """None: nothing runs or is installed, or the host is unreachable."""
    error: str = ""
    unreleased: str = ""
    """The running version if it is not of the form X.Y.Z, such as a release candidate."""
    offer: Offer | None = None
    """What its package mirror has, if etcd comes from the distribution."""


@dataclass(frozen=True)
class Versions:
    cluster: str
    wanted: Version
    nodes: tuple[NodeVersion, ...]
    newest: tuple[Version, ...]
    """The newest patch of each minor version, oldest first."""
    hits: tuple[Hit, ...]  # the advisories (known bugs) that affect these versions
    advice: tuple[Coded, ...]
    """What to do, one line each. Empty if there is nothing to do, or if no version could be seen."""
    unlisted: tuple[Version, ...]
    """The versions in use or in the inventory that are newer than the table. They may have unknown bugs."""
    date: str
    """The date of the built-in table."""


def look_up_versions(session: Session) -> Versions:
    """Look at every reachable node. Nothing is claimed about the others."""
    session.require_a_host()
    cluster = session.cluster
    link = cluster.paths.etcd
    state = observe_stable(session, {node.name: (link,) for node in cluster.nodes}, within=SHORT_SETTLE)
    if not state.hosts:
        refuse_unreachable(state)
    offers = _offers(session, state) if cluster.release.from_distribution else {}
    nodes = _node_versions(cluster, state, offers)
    running = {node.name: node.runs for node in nodes if node.runs}
    unreleased = {node.name: node.unreleased for node in nodes if node.unreleased}
    to_check = running or dict.fromkeys(state.hosts.keys() - unreleased.keys(), cluster.version)
    newest = tuple(versions.newest(line) for line in versions.minor_versions())
    hits = advisories.find_hits(to_check)
    if unreleased:
        advice = tuple(
            Coded("unknown-version", f"{name} {unreleased_advice(link, text)}")
            for name, text in unreleased.items()
        )
    elif offers:
        advice = tuple(_from_distribution(running, offers))
    else:
        advice = _advice(running, state, cluster)
    unlisted = sorted(
        version for version in {*running.values(), cluster.version} if not versions.is_listed(version)
    )
    return Versions(
        cluster=cluster.name,
        wanted=cluster.version,
        nodes=tuple(nodes),
        newest=newest,
        hits=hits,
        advice=advice,
        unlisted=tuple(unlisted),
        date=versions.date(),
    )


def _node_versions(cluster: ClusterSpec, state: ClusterState, offers: dict[str, Offer]) -> list[NodeVersion]:
    link = cluster.paths.etcd
    nodes = []
    for node in cluster.nodes:
        host = state.hosts.get(node.name)
        if host is None:
            nodes.append(NodeVersion(node.name, runs=None, error=state.unreachable.get(node.name, "")))
            continue
        runs = version_of(link, host)
        odd_release = "" if runs else release_of(link, host)
        nodes.append(NodeVersion(node.name, runs, unreleased=odd_release, offer=offers.get(node.name)))
    return nodes


def _offers(session: Session, state: ClusterState) -> dict[str, Offer]:
    """Ask each host which etcd its present package lists offer."""
    version = str(session.cluster.version)
    offers, _ = session.fleet.among(state.hosts).ask_all(
        lambda host: ask_for_offer(host, state.hosts[host.name].builds.get(version, "")),
        "look for etcd packages",
    )
    return offers


def _from_distribution(running: dict[str, Version], offers: dict[str, Offer]) -> Iterator[Coded]:
    """Advise only what the package mirrors offer. Our advisories are not used: they miss a distribution's own fixes."""
    offered = {offer.version for offer in offers.values()}  # a version is empty if a host has no offer
    if running and len(offered) == 1 and all(offered):
        target = Version.parse(min(offered))
        if target > min(running.values()):
            yield Coded(
                "newer-patch", f"the distribution offers etcd {target}: {_command_for(running, target)}"
            )
            return
    rebuilt = [
        name
        for name, package in offers.items()
        if package.newer and package.version == str(running.get(name))
    ]
    if rebuilt:
        yield Coded(
            "newer-patch", f"the distribution has a newer build for {', '.join(rebuilt)}: run `deploy`"
        )


def _advice(running: dict[str, Version], state: ClusterState, cluster: ClusterSpec) -> tuple[Coded, ...]:
    """Say what to do. Say nothing if no reachable node runs etcd but unreachable ones may."""
    if not allows(cluster, "upgrade"):
        return tuple(_for_owner(running))
    if not running and len(state.hosts) < len(cluster.nodes):
        return ()
    downgrade_advice = (note.sentence for note in downgrade_notes(state))
    return *downgrade_advice, *_upgrade_advice(running, cluster.version)


def _for_owner(running: dict[str, Version]) -> Iterator[Coded]:
    """Advise on an attached cluster. Its version is its owner's choice, so only known bugs are a reason for advice."""
    if running and (clean := _next_bug_free(min(running.values()), max(running.values()))):
        yield Coded(
            "known-bugs",
            f"etcd {clean} fixes all advisories in the built-in list: upgrade with the cluster's own tool",
        )


def _upgrade_advice(running: dict[str, Version], desired: Version) -> Iterator[Coded]:
    """Say how to get to a version without known vulnerabilities."""
    in_use = sorted(set(running.values())) or [desired]
    if in_use != [desired]:
        listing = " and ".join(map(str, in_use))
        fix = advise_one_version(in_use, desired) if len(in_use) > 1 else _command_for(running, desired)
        yield Coded("other-version", f"the inventory asks for {desired}, but members run {listing}: {fix}")
    highest = max(in_use)
    if highest.minor_version not in versions.minor_versions():
        message = f"etcdctl-remote does not know the minor version of etcd {highest}"
        yield Coded("unknown-version", f"{message}; a newer etcdctl-remote may")
        return
    oldest_patch = min(version for version in in_use if version.minor_version == highest.minor_version)
    newest_patch = versions.newest(highest.minor_version)
    maintained = highest.minor_version in versions.FIRST_SAFE_PATCH  # it still gets security fixes
    if maintained and oldest_patch < newest_patch:
        yield Coded("newer-patch", f"to get the newest patch: {_command_for(running, newest_patch)}")
    if not maintained or oldest_patch < Version.parse(versions.FIRST_SAFE_PATCH[highest.minor_version]):
        fix = _command_for(running, newest_patch if maintained else versions.newest("3.5"))
        yield Coded("security-holes", f"to fix known security holes: {fix}")
    if clean := _next_bug_free(min(in_use), highest):
        yield Coded("known-bugs", f"to fix all advisories that have a fix: {_command_for(running, clean)}")


def _next_bug_free(low: Version, high: Version) -> Version | None:
    """Return the next version without an advisory that has a fix; None if it already runs, or if there is none."""
    if low == high and not advisories.fixable(low):
        return None
    newest = (versions.newest(line) for line in versions.minor_versions())
    return min(
        (version for version in newest if version >= high and not advisories.fixable(version)),
        default=None,
    )


def _command_for(running: dict[str, Version], target: Version) -> str:
    """Name the command that leads to the target, and its intermediate versions."""
    if not running:
        return f"set `version` to {target} in the inventory (no member runs)"
    command = command_to_change(max(running.values()), target)
    if target < max(running.values()):
        return command
    try:
        stops = upgrade_path.find_upgrade_path(running, target)
    except Refused as refusal:
        return f"{command} would refuse: {refusal.message}"
    intermediate = ", ".join(map(str, stops[:-1]))
    return f"{command}, which goes through {intermediate}" if intermediate else command
