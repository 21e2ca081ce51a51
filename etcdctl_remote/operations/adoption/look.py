"""Look at a running cluster, and write its inventory for review. No host is changed, and only the named are contacted."""

from __future__ import annotations

import shlex
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import urlsplit

import yaml

from ...desired.inventory import reader, words
from ...desired.inventory.init import SshFlags
from ...desired.inventory.model import ClusterSpec, NodeSpec, SshSpec, Version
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
EXAMPLE = "for example: `adopt --cluster prod --host 10.0.0.11 --host 10.0.0.12 --host 10.0.0.13`"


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
    name, login = asked.name, asked.login
    hosts = _checked(name, asked.hosts, login)
    refuse_existing(path)
    key, known = (
        Path(file).expanduser().absolute() if file else None for file in (login.key, login.known_hosts)
    )
    ssh = SshSpec(login.user or None, key=key, known_hosts=known)
    nodes = tuple(NodeSpec(host, host, ssh=ssh) for host in hosts)
    fleet, _ = Fleet.connect(
        ClusterSpec(name, Version(0, 0, 0), nodes, path), read_only=True, password=ui.password, tell=ui.tell
    )
    try:
        found = survey(fleet, hosts, asked.root_password)
    finally:
        fleet.close()
    now = ClusterState({host: each.member for host, each in found.items()})
    refuse_unhealthy(now)
    _refuse_other_members(now, name, hosts, login)
    with refusing():
        text = inventory_text(name, merged(found), anchored(login, path))
        members = {own_entry(each).name: each for each in found.values()}
    cluster = parsed(text, path)
    refuse_unfit_certificates(cluster, members)
    if not dry_run:
        write_new(path, text)
    return FoundCluster(cluster, members, tuple(findings(members)), text)


def inventory_text(name: str, data: Data, login: SshFlags) -> str:
    """Write an inventory; YAML's own writer quotes what a host said."""
    ssh = _ssh(login)
    whole = {"cluster": name, "version": data["version"], **({"ssh": ssh} if ssh else {}), **data}
    return HEAD + yaml.safe_dump(whole, sort_keys=False, width=1000)


def _ssh(login: SshFlags) -> dict[str, str]:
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


def _checked(name: str, hosts: Sequence[str], login: SshFlags) -> list[str]:
    if not (name and hosts):
        raise UsageError(
            "to look at a cluster, give --cluster NAME, and --host once for each member", EXAMPLE
        )
    try:
        words.name(name)
        words.login(login.user or "root")
        return list(dict.fromkeys(map(words.ssh_host, hosts)))
    except ValueError as error:
        raise UsageError(str(error), EXAMPLE) from None


def _refuse_other_members(now: ClusterState, name: str, hosts: Sequence[str], login: SshFlags) -> None:
    """Refuse unless each member was named once. We never connect to an address that only a member list gave us."""
    ids = [host.member_id for host in now.hosts.values()]
    if len(set(ids)) < len(ids):
        raise UsageError("two of the hosts are the same member; nothing was changed", "name each host once")
    if others := [member for member in now.members if member.id not in ids]:
        more = [urlsplit(url).hostname or "" for member in others for url in member.peer_urls[:1]]
        flags = [*_ssh(login).items(), *(("host", host) for host in (*hosts, *more))]
        command = shlex.join(word for flag, value in flags for word in (f"--{flag.replace('_', '-')}", value))
        said = f"the cluster has more members: {', '.join(member.name for member in others)}; nothing was changed"
        raise Refused(
            Coded("not-in-inventory", said),
            f"if their hosts are yours too, run `adopt --cluster {name} {command}`",
        )
