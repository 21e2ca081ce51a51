"""Look at a running cluster, and write its inventory for review. No host is changed, and only the named are contacted."""

from __future__ import annotations

import shlex
from collections.abc import Sequence
from contextlib import closing
from dataclasses import dataclass, replace
from pathlib import Path
from urllib.parse import urlsplit

import yaml

from ...desired.inventory import editing, reader, words
from ...desired.inventory.init import SshFlags
from ...desired.inventory.model import ClusterSpec, NodeSpec, SshSpec, Version
from ...desired.inventory.yamltree import mapping
from ...errors import BadInventory, Refused, UsageError
from ...observed.state import ClusterState
from ...pki.keyring import Passphrase
from ...remote.fleet import Fleet
from ...values.codes import Coded
from ..deploy.init import anchored, refuse_existing, write_new
from ..user_interface import UserInterface
from .describe import Data, merged, own_entry
from .notes import findings
from .survey import Found, refuse_unfit_certificates, refuse_unhealthy, refusing, survey

HEAD = """\
# Written by `adopt` from what runs on the hosts. Review it; `adopt` then takes the members over.
# Until that is done, change only `ssh`, `backup` and `release`. A setting that is null stays at etcd's own default.
"""


@dataclass(frozen=True)
class FoundCluster:
    """What was found, and the inventory that was written."""

    cluster: ClusterSpec
    members: Found
    notes: tuple[str, ...]
    text: str


@dataclass(frozen=True)
class LookRequest:
    """The cluster's name, and how its members are reached."""

    name: str
    hosts: Sequence[str]
    login: SshFlags
    root_password: Passphrase


def look(path: Path, asked: LookRequest, ui: UserInterface, *, dry_run: bool) -> FoundCluster:
    """Write the inventory of the cluster on these hosts. An existing file is never overwritten."""
    named = named_hosts("adopt", path, asked)
    refuse_existing(path)
    found = _look_at(named, asked, ui)
    if not dry_run:
        write_new(path, found.text)
    return found


def look_attached(
    attached: ClusterSpec, root: Passphrase, ui: UserInterface, *, dry_run: bool
) -> FoundCluster:
    """Turn an inventory with `managed: false` into that of an adoption. A copy of the old file stays beside it."""
    path = attached.source
    named = replace(attached, nodes=tuple(replace(node, name=node.host) for node in attached.nodes))
    found = _look_at(named, LookRequest(attached.name, (), SshFlags(), root), ui)
    if {each.member.cluster_id for each in found.members.values()} != {attached.cluster_id}:
        raise Refused(
            f"the hosts have another cluster than {path} names; nothing was changed",
            "if it was restored, set `cluster_id` there to the ID that `status` shows",
        )
    before = editing.read_document(path).text
    old, new = reader.read_tree(before).data, yaml.safe_load(found.text)
    new |= {key: old[key] for key in ("ssh", "backup", "release") if key in old and key not in new}
    logins = {node.host: mapping(old["nodes"][node.name], "ssh") for node in attached.nodes}
    for node in (node for node in found.cluster.nodes if logins[node.host]):
        entry = new["nodes"][node.name]
        new["nodes"][node.name] = (entry if isinstance(entry, dict) else {"address": entry}) | {
            "ssh": logins[node.host]
        }
    text = HEAD + yaml.safe_dump(new, sort_keys=False, width=1000)
    cluster, copy = parsed(text, path), path.with_name(f"{path.name}.attached")
    if not dry_run:
        editing.rewrite(path, text, copy)
    back = f"other tasks refuse this inventory until the adoption; meanwhile they work with {copy}, the former one"
    return replace(found, cluster=cluster, text=text, notes=(*found.notes, back))


def _look_at(named: ClusterSpec, asked: LookRequest, ui: UserInterface) -> FoundCluster:
    hosts, path = [node.host for node in named.nodes], named.source
    fleet, _ = Fleet.connect(named, read_only=True, password=ui.password, tell=ui.tell)
    with closing(fleet):
        found = survey(fleet, hosts, asked.root_password)
    now = ClusterState({host: each.member for host, each in found.items()})
    refuse_unhealthy(now)
    _refuse_other_members(now, asked.name, asked.hosts, asked.login)
    with refusing():
        text = inventory_text(asked.name, merged(found), anchored(asked.login, path))
        members = {own_entry(each).name: each for each in found.values()}
    cluster = parsed(text, path)
    refuse_unfit_certificates(cluster, members)
    return FoundCluster(cluster, members, tuple(findings(members)), text)


def inventory_text(name: str, data: Data, login: SshFlags) -> str:
    """Write an inventory; YAML's own writer quotes what a host said."""
    ssh = ssh_section(login)
    whole = {"cluster": name, "version": data["version"], **({"ssh": ssh} if ssh else {}), **data}
    return HEAD + yaml.safe_dump(whole, sort_keys=False, width=1000)


def ssh_section(login: SshFlags) -> dict[str, str]:
    """Return the inventory's `ssh` for these flags."""
    given = {"user": login.user, "key": login.key, "known_hosts": login.known_hosts}
    return {key: value for key, value in given.items() if value}


def parsed(text: str, path: Path) -> ClusterSpec:
    """Read an inventory that was made from a host's facts; Refused if it is not a valid one."""
    try:
        return reader.parse(text, path)
    except BadInventory as error:
        raise Refused(
            Coded(
                "not-adoptable",
                f"an inventory cannot describe this cluster; nothing was changed:\n{error.what}",
            ),
            "change that with the tool that installed the cluster, then run the task again",
        ) from None


def named_hosts(task: str, path: Path, asked: LookRequest) -> ClusterSpec:
    """Check the flags of a task, and return a cluster that is enough to connect. Its nodes are named after the hosts."""
    example = f"for example: `{task} --cluster prod --host 10.0.0.11 --host 10.0.0.12 --host 10.0.0.13`"
    login = asked.login
    if not (asked.name and asked.hosts):
        raise UsageError(
            "to look at a cluster, give --cluster NAME, and --host once for each member", example
        )
    try:
        words.name(asked.name)
        words.login(login.user or "root")
        hosts = dict.fromkeys(map(words.ssh_host, asked.hosts))
    except ValueError as error:
        raise UsageError(str(error), example) from None
    key, known = (
        Path(file).expanduser().absolute() if file else None for file in (login.key, login.known_hosts)
    )
    ssh = SshSpec(login.user or None, key=key, known_hosts=known)
    return ClusterSpec(
        asked.name, Version(0, 0, 0), tuple(NodeSpec(host, host, ssh=ssh) for host in hosts), path
    )


def _refuse_other_members(now: ClusterState, name: str, hosts: Sequence[str], login: SshFlags) -> None:
    """Refuse unless each member was named once. We never connect to an address that only a member list gave us."""
    ids = [host.member_id for host in now.hosts.values()]
    if len(set(ids)) < len(ids):
        raise UsageError("two of the hosts are the same member; nothing was changed", "name each host once")
    if others := [member for member in now.members if member.id not in ids]:
        more = [urlsplit(url).hostname or "" for member in others for url in member.peer_urls[:1]]
        flags = [*ssh_section(login).items(), *(("host", host) for host in (*hosts, *more))]
        command = shlex.join(word for flag, value in flags for word in (f"--{flag.replace('_', '-')}", value))
        said = f"the cluster has more members: {', '.join(member.name for member in others)}; nothing was changed"
        fix = f"run `adopt --cluster {name} {command}`" if hosts else "add them under `nodes`"
        raise Refused(Coded("not-in-inventory", said), f"if their hosts are yours too, {fix}")
