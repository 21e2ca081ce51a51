"""Look at a running cluster, and write its inventory for review. Only the named hosts are contacted, and none changes."""

import shlex
from collections.abc import Iterator, Mapping, Sequence
from contextlib import closing
from dataclasses import dataclass, replace
from pathlib import Path
from urllib.parse import urlsplit

import yaml

from ...desired.inventory import editing, reader, value_checks
from ...desired.inventory.init import SshFlags
from ...desired.inventory.model import ClusterSpec, NodeSpec, SshSpec, Version
from ...desired.inventory.ssh_target import SshTarget
from ...desired.inventory.yamltree import mapping
from ...engine.session.user_interface import UserInterface
from ...errors import Refused, UsageError
from ...observed.state import ClusterState
from ...pki.keyring import Passphrase
from ...remote.fleet import Fleet
from ...values.codes import Coded
from ..deploy.init import refuse_existing, with_absolute_paths, write_new
from . import installation_checks
from .describe import Data, merge_members, own_entry
from .inventory_yaml import HEAD, inventory_text, parse_described, ssh_section
from .notes import dangers, findings
from .read_hosts import RunningMembers, survey


@dataclass(frozen=True)
class FoundCluster:
    """The running members, and the inventory that was written for them."""

    cluster: ClusterSpec
    members: RunningMembers
    notes: tuple[str, ...]
    text: str


@dataclass(frozen=True)
class LookRequest:
    """The cluster's name, and how its members are reached."""

    name: str
    hosts: Sequence[str]
    login: SshFlags
    root_password: Passphrase

    @property
    def targets(self) -> dict[str, SshTarget]:
        """The hosts by `HOST[:PORT]`; ValueError if one is malformed."""
        return {target.endpoint: target for target in map(SshTarget.parse, self.hosts)}


def write_from_hosts(path: Path, request: LookRequest, ui: UserInterface, *, dry_run: bool) -> FoundCluster:
    """Write the inventory of the cluster on these hosts. An existing file is never overwritten."""
    named_hosts = parse_named_hosts("adopt", path, request)
    refuse_existing(path)
    discovered = _look_at(named_hosts, request, ui)
    if not dry_run:
        write_new(path, discovered.text)
    return discovered


def rewrite_attached(
    attached: ClusterSpec, root: Passphrase, ui: UserInterface, *, dry_run: bool
) -> FoundCluster:
    """Turn an inventory with `managed: false` into that of an adoption. A copy of the old file stays beside it."""
    path = attached.source
    nodes = tuple(replace(node, name=SshTarget.of(node).endpoint) for node in attached.nodes)
    named_hosts = replace(attached, nodes=nodes)
    request = LookRequest(attached.name, hosts=(), login=SshFlags(), root_password=root)
    discovered = _look_at(named_hosts, request, ui)
    ids = {etcd.member.cluster_id for etcd in discovered.members.values()}
    if attached.cluster_id is not None and ids != {attached.cluster_id}:
        raise Refused.unchanged(
            f"the hosts have another cluster than {path} names",
            "if it was restored, set `cluster_id` there to the ID that `status` shows",
        )
    old_text = editing.read_document(path).text
    old = reader.read_tree(old_text).data
    new = yaml.safe_load(discovered.text)
    new |= {key: old[key] for key in ("ssh", "backup", "release") if key in old and key not in new}
    logins = {SshTarget.of(node).endpoint: mapping(old["nodes"][node.name], "ssh") for node in attached.nodes}
    for node in discovered.cluster.nodes:
        new["nodes"][node.name] = _with_login(new["nodes"][node.name], logins[SshTarget.of(node).endpoint])
    text = HEAD + yaml.safe_dump(new, sort_keys=False, width=1000)
    cluster = parse_described(text, path)
    old_copy = path.with_name(f"{path.name}.attached")
    if not dry_run:
        editing.rewrite(path, text, old_copy)
    note = f"other tasks refuse this inventory until the adoption; meanwhile they work with {old_copy}, the former one"
    return replace(discovered, cluster=cluster, text=text, notes=(*discovered.notes, note))


def _with_login(entry: Data | str, ssh: Mapping[str, object]) -> Data | str:
    """Give a node of the new inventory exactly the `ssh` that it had in the old one."""
    node: Data = dict(entry) if isinstance(entry, dict) else {"address": entry}
    node.pop("ssh", None)
    if ssh:
        node["ssh"] = ssh
    return node if len(node) > 1 else str(node["address"])


def _look_at(named_hosts: ClusterSpec, request: LookRequest, ui: UserInterface) -> FoundCluster:
    hosts = [node.name for node in named_hosts.nodes]
    path = named_hosts.source
    fleet, _ = Fleet.connect(named_hosts, read_only=True, password=ui.password, tell=ui.tell)
    with closing(fleet):
        surveyed = survey(fleet, hosts, request.root_password, ui.tell)
        running = surveyed.running
        state = ClusterState({host: etcd.member for host, etcd in running.items() if not etcd.why_unasked})
        all_serve = len(state.serving) == len(hosts)
        unnamed = (
            _find_unnamed_members(state, request.name, request.hosts, request.login) if all_serve else ()
        )
        obstacles = (*installation_checks.health_obstacles(state), *unnamed)
        installation_checks.refuse(named_hosts, fleet, surveyed, obstacles)
    # `rewrite_attached` names no hosts in its request: they come from the old inventory.
    targets = request.targets or {node.name: SshTarget.of(node) for node in named_hosts.nodes}
    described = merge_members({targets[host]: etcd for host, etcd in running.items()})
    text = inventory_text(request.name, described, with_absolute_paths(request.login, path))
    members = {own_entry(etcd).name: etcd for etcd in running.values()}
    cluster = parse_described(text, path)
    return FoundCluster(cluster, members, (*dangers(members), *findings(cluster, members)), text)


def parse_named_hosts(task: str, path: Path, request: LookRequest) -> ClusterSpec:
    """Check the flags of a task, and return a cluster that is enough to connect. Its nodes are named `HOST[:PORT]`."""
    reader.refuse_ansible(path, task, request.name)
    example = f"for example: `{task} --cluster prod --host 10.0.0.11 --host 10.0.0.12 --host 10.0.0.13`"
    login = request.login
    if not (request.name and request.hosts):
        raise UsageError(
            "to look at a cluster, give --cluster NAME, and --host once for each member", example
        )
    try:
        value_checks.check_name(request.name)
        value_checks.check_login(login.user or "root")
        targets = request.targets
    except ValueError as error:
        raise UsageError(str(error), example) from None
    key = Path(login.key).expanduser().absolute() if login.key else None
    known_hosts = Path(login.known_hosts).expanduser().absolute() if login.known_hosts else None
    ssh = SshSpec(login.user or None, key=key, known_hosts=known_hosts)
    nodes = tuple(
        NodeSpec(name, target.host, ssh=replace(ssh, user=target.user or ssh.user, port=target.port))
        for name, target in targets.items()
    )
    return ClusterSpec(request.name, Version(0, 0, 0), nodes, path)  # the version is not known yet


def _find_unnamed_members(
    state: ClusterState, name: str, hosts: Sequence[str], login: SshFlags
) -> Iterator[str]:
    """Report members whose host the operator did not give. We never connect to an address from a member list alone."""
    ids = [host.member_id for host in state.hosts.values() if host.member_id]
    if len(set(ids)) < len(ids):
        raise UsageError.unchanged("two of the hosts are the same member", "name each host once")
    if unnamed := [member for member in state.members if member.id not in ids and member.started]:
        unnamed_hosts = [urlsplit(url).hostname or "" for member in unnamed for url in member.peer_urls[:1]]
        flags = [*ssh_section(login).items(), *(("host", host) for host in (*hosts, *unnamed_hosts))]
        command = shlex.join(word for flag, value in flags for word in (f"--{flag.replace('_', '-')}", value))
        message = f"the cluster has more members: {', '.join(member.name for member in unnamed)}"
        fix = f"run `adopt --cluster {name} {command}`" if hosts else "add them under `nodes`"
        yield Coded("not-in-inventory", f"{message}. If their hosts are yours too, {fix}")
