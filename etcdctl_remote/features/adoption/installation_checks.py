"""Refuse with a list of all that prevents an adoption, both when `adopt` writes the inventory and when it takes over."""

import shlex
import stat
from collections.abc import Collection, Iterable, Iterator
from contextlib import suppress
from dataclasses import replace
from urllib.parse import urlsplit

from ...desired.etcd import logs
from ...desired.inventory import reader
from ...desired.inventory.init import SshFlags
from ...desired.inventory.model import ClusterSpec
from ...desired.inventory.other_installation import advise_both_ways
from ...desired.layout import Layout
from ...engine.rollout.checks import host_setup
from ...errors import BadInventory, Refused, mark_unchanged
from ...observed.observe import Question, observe
from ...observed.state import ClusterState, HostState
from ...pki.inspect import lacking_names
from ...pki.profiles import node_profiles
from ...remote.fleet import Fleet
from ...remote.host import Host
from ...remote.sudo_log import RECORDS_OUTPUT, read_recording
from ...values.codes import Coded, code_of
from ..certificates.from_nodes import authority_of
from .certificate_files import KIND_OF_PORT
from .describe import LOCAL, describe, differences, own_entry
from .forced_start import find_forced_start
from .host_progress import log_linked, old_unit
from .inventory_yaml import inventory_text
from .read_hosts import HostSurvey, RunningMembers
from .running_etcd import RunningEtcd

_REMOVE = "remove that setting, and restart the member"
_REVOKED = f"{_REMOVE}. The revoked certificates then work again, until you run `rotate-certs --ca` after the adoption"
UNSUPPORTED = {
    "listen-client-http-urls": f"{_REMOVE}. Its HTTP clients must then use the client port",
    "force-new-cluster": _REMOVE,
    "proxy": _REMOVE,
    "client-cert-file": "if `cert-file` allows client authentication, remove both `client-…-file` "
    "settings, and restart the member",
    "peer-client-cert-file": "if `peer-cert-file` allows client authentication, remove both `peer-client-…-file` "
    "settings, and restart the member",
    "client-crl-file": _REVOKED,
    "peer-crl-file": _REVOKED,
}
"""The settings that our unit cannot keep, and what to do about each."""
REISSUE = "issue new certificates with the tool that installed the cluster"


def refuse(
    cluster: ClusterSpec,
    fleet: Fleet,
    survey: HostSurvey,
    other_obstacles: Iterable[str],
    begun: Collection[str] = (),
) -> None:
    """Refuse if there is any obstacle, or if the caller has found `other_obstacles`.

    The hosts in `begun` have our files already, so only their members are checked, and not the hosts themselves.
    """

    def on_host(host: Host) -> list[str]:
        etcd = survey.running[host.name]
        lines = list(member_obstacles(cluster, _with_member_list(etcd, survey.running)))
        if host.name not in begun:
            lines += _host_obstacles(cluster, host, etcd)
        return lines

    lines_by_host = fleet.each(on_host, tuple(survey.running), doing="look for obstacles")
    by_host = {
        **survey.unfit,
        **{name: "\n    ".join(lines) for name, lines in lines_by_host.items() if lines},
    }
    common = [*other_obstacles, *obstacles_between_members(survey.running)]
    if common or by_host:
        message = Coded("not-adoptable", f"{cluster.name} cannot be adopted as it is")
        hint = "fix that, on one member at a time, then run the task again"
        if _is_broken_without_keys(survey):
            hint = advise_both_ways(cluster)
        log_directories = [member.wal for member in survey.running.values() if member.wal]
        if any(path in line for path in log_directories for line in (*common, *by_host.values())):
            hint += ". Never remove `wal-dir`. To change it, stop the member and move the log's files first"
        refusal = mark_unchanged(Refused(message, hint, by_host), *(f"  {line}" for line in common))
        refusal.code = next(filter(None, map(code_of, common)), refusal.code)  # prefer an obstacle's own code
        raise refusal


def _is_broken_without_keys(survey: HostSurvey) -> bool:
    """Whether this looks like a first installation that has failed: it is down or split, and no member reports any key."""
    members = [etcd.member for etcd in survey.running.values() if not etcd.why_unasked]
    all_serve = not survey.unfit and all(member.health.ok for member in members)
    is_one_cluster = len({member.cluster_id for member in members}) <= 1
    if all_serve and is_one_cluster:
        return False
    return not any(member.shows_keys for member in members)


def _with_member_list(etcd: RunningEtcd, running: RunningMembers) -> RunningEtcd:
    """If a member could not be asked, take its URLs from another member's member list."""
    if not etcd.why_unasked:
        return etcd
    for other in running.values():
        for entry in other.member.members or ():
            if entry.name == etcd.flags["name"]:
                ids = (0, entry.id)  # of the cluster, which is unknown, and of the member
                member = HostState(entry.name, members=other.member.members, listed_by=ids)
                return replace(etcd, member=member)
    return etcd


def health_obstacles(state: ClusterState) -> Iterator[str]:
    """Find two clusters, learners, alarms, and members that do not serve. Hosts that were not named are not judged."""
    repair = "To find and repair the fault, see `help attached`"
    if len(state.cluster_ids) > 1:
        groups = " and ".join(", ".join(names) for names in state.cluster_ids.values())
        yield f"the hosts belong to different clusters: {groups}. {repair}"
    for name, host in state.hosts.items():
        if not host.health.ok:
            why = host.endpoint_error or host.members_error or "it has no leader"
            quorum = "" if state.has_quorum else ", and there is no quorum"
            yield f"the member on {name} does not serve{quorum}: {why}. {repair}"
    for member in state.members:
        if member.learner or not member.started:
            condition = "is a learner" if member.learner else "has never started"
            yield f"the member {member.name or f'{member.id:x}'} {condition}: promote or remove it first"
    if alarms := {kind for endpoint in state.endpoints.values() for _, kind in endpoint.alarms}:
        yield f"the alarm {' and '.join(sorted(alarms))} is active. {repair}"


def obstacles_between_members(running: RunningMembers) -> Iterator[str]:
    """Find differences that one inventory cannot hold. Pure."""
    described = {}
    for name, etcd in running.items():
        with suppress(ValueError):  # `member_obstacles` reports it
            described[name] = describe(etcd)
    yield from differences(described)
    if len({tuple(running[name].certificates.trusted.items()) for name in described}) > 1:
        yield f"the members trust different CAs: {REISSUE}"


def member_obstacles(cluster: ClusterSpec, etcd: RunningEtcd) -> Iterator[str]:
    """Find the obstacles in one member: whatever our unit or an inventory could not keep. Pure."""
    yield from etcd.why_unasked
    for name, remedy in UNSUPPORTED.items():
        if etcd.flags.get(name, "false") not in ("false", "off"):
            yield f"it runs with `{name}`, which etcdctl-remote cannot keep: {remedy}"
    if etcd.dependents and etcd.unit != "etcd.service":
        yield f"{etcd.dependents[0]} requires {etcd.unit}, which etcd.service would replace: change that to `Wants=`"
    yield from dict.fromkeys(_certificate_obstacles(etcd))
    if not etcd.member.members:
        return
    try:
        yield from _url_obstacles(etcd)
        own_inventory = reader.parse(inventory_text(cluster.name, describe(etcd), SshFlags()), cluster.source)
    except ValueError as error:
        yield str(error)
    except BadInventory as error:
        yield from (f"an inventory cannot describe it: {line}" for line in error.mistakes)
    else:
        yield from dict.fromkeys(lacking_addresses(own_inventory, own_inventory.nodes[0].name, etcd))


def _url_obstacles(etcd: RunningEtcd) -> Iterator[str]:
    """Find URLs that an inventory cannot hold. After a member's first start, only the API changes its peer URLs."""
    member = own_entry(etcd)
    peer = urlsplit(member.peer_urls[0])
    client = urlsplit(member.client_urls[0])
    etcdctl = shlex.join((*etcd.etcdctl, "--user=root") if etcd.auth_is_on else etcd.etcdctl)

    def update(url: str) -> str:
        return f"run `sudo {etcdctl} member update {member.id:x} --peer-urls={shlex.quote(url)}`"

    if len(member.client_urls) > 1:
        yield "it advertises several URLs to clients: keep one in `advertise-client-urls`, and restart the member"
    if len(member.peer_urls) > 1:
        yield f"it advertises several URLs to peers: if all members reach the first, {update(member.peer_urls[0])}"
    elif peer.hostname in LOCAL and peer.hostname != client.hostname and len(etcd.member.members or ()) == 1:
        url = f"{peer.scheme}://{client.netloc.rpartition(':')[0]}:{peer.port}"
        yield f"its stored peer URL is still {member.peer_urls[0]}: {update(url)}. That needs no restart"
    elif peer.hostname not in {urlsplit(url).hostname for url in member.client_urls}:
        yield f"it advertises {client.hostname} to clients but {peer.hostname} to peers, and an inventory has one"


def _certificate_obstacles(etcd: RunningEtcd) -> Iterator[str]:
    for port, trusted in etcd.certificates.trusted.items():
        file = etcd.certificates.leaves[KIND_OF_PORT[port]]
        if not file.leaf.key_type.startswith(("rsa", "ecdsa")):
            yield f"the key of {file.path} is neither RSA nor ECDSA: {REISSUE}"
        try:
            if not authority_of([file.leaf], trusted).root_pem:
                yield f"{etcd.certificates.ca_paths[port]} has an intermediate CA without its root: append the root"
        except ValueError:
            yield f"{file.path} was not signed by a CA that the member trusts: {REISSUE}"


def lacking_addresses(cluster: ClusterSpec, name: str, etcd: RunningEtcd) -> Iterator[str]:
    """Find certificates with which our tasks could not reach a member, if its address is known. Pure."""
    node = cluster.node(name)
    if not node.address:
        return
    for kind, file in etcd.certificates.leaves.items():
        if lacking := lacking_names(file.leaf, node_profiles(cluster, node)[kind]):
            yield f"{file.path} is not valid for {', '.join(lacking)}: {REISSUE}"


def _host_obstacles(cluster: ClusterSpec, host: Host, etcd: RunningEtcd) -> Iterator[str]:
    """Look at the directories that we would use, at the old unit's next start, and at sudo."""
    paths = Layout(data=etcd.flags["data-dir"], wal=etcd.wal)
    cluster = replace(cluster, paths=paths, user=etcd.user)
    inside = (f"{path}/." for path in paths.directories)  # `/.` follows a symlink
    observed_paths = (
        Layout.RELEASES,
        Layout.OLD_UNIT_NAME,
        *logs.directories(etcd.flags),
        *paths.directories,
        *inside,
        paths.wal_dir,
    )
    host_state = observe(cluster, Question(cluster.node(host.name), observed_paths, etcdctl=False), host)
    if paths.wal and not log_linked(host_state, paths) and paths.wal_dir in host_state.paths:
        yield f"our tasks need the name {paths.wal_dir}: rename what is there"
    yield from host_setup.data_directory_faults(cluster, host_state)
    yield from host_setup.log_directory_faults(etcd.user, etcd.flags, host_state)
    yield from _release_obstacles(etcd, host_state)
    if forced := find_forced_start(host, etcd.unit, etcd.files()):
        yield f"{forced}: remove that setting"
    if etcd.certificates.leaves and (recording := read_recording(host)).records_output:
        yield f"{RECORDS_OUTPUT}: {recording.fix}"


def _release_obstacles(etcd: RunningEtcd, host_state: HostState) -> Iterator[str]:
    """Find obstacles in the directory of our releases.

    The adoption makes root its owner, but never lets other users in, because the old installation may keep keys there.
    """
    place = Layout.RELEASES
    directory = host_state.paths.get(Layout.RELEASES)
    if directory is None:
        return
    rename = "rename it, and correct what uses it"
    if directory.kind != "directory":
        yield f"{place} is not a directory: {rename}"
    elif not directory.mode & stat.S_IXOTH:
        yield f"{place} is closed to other users: if that protects no secret in it, run `sudo chmod 755 {place}`"
    for release in etcd.releases:
        if release == Layout.release(etcd.version) and not old_unit(host_state):
            yield f"{release} exists, and `adopt --undo` would remove it: {rename}"
        elif not directory.holds_files_for(user=""):  # not root's alone; "" stands for any user
            yield f"root would run the programs in {release}, which others can have written: {rename}"
