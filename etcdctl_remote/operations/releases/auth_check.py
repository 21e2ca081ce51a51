"""Releases that hide from us how their members fare, where etcd's own auth is on: asked before anybody runs one."""

from __future__ import annotations

from collections.abc import Collection

from ... import scripts
from ...desired.etcd import advisories, versions
from ...desired.inventory.model import Version
from ...errors import CommandFailed, Refused
from ...observed import auth
from ...observed.state import DENIAL, ClusterState, UnitConfig
from ...remote.host import Command, Host
from ..session import Session


def refuse_status_denied(session: Session, now: ClusterState, stops: Collection[Version]) -> None:
    """Refuse a release on the way that would deny us the status: its first member would be seen by nobody."""
    hiding = [version for version in stops if advisories.hides_status(version)]
    told = {name: host.told for name, host in now.hosts.items() if host.told}
    if not hiding or not told:
        return
    said = session.fleet.each(
        lambda host: _denied(host, told[host.name]), tuple(told), doing="asking for our rights in etcd"
    )
    denied = {name: why for name, why in sorted(said.items()) if why}
    if denied:
        better = versions.newest(hiding[0].line)
        other = "" if advisories.hides_status(better) else f"; or go to etcd {better}, which denies less"
        raise Refused(
            f"etcd's auth is enabled, and etcd {hiding[0]} would deny `endpoint status` to who is no root user "
            f"({advisories.HIDDEN}): nobody would see how its members fare; nothing was changed",
            f"{auth.advise_users(denied, session.cluster.paths.etcdctl)}{other}",
            {name: f"{auth.user(name)} is no root user ({why})" for name, why in denied.items()},
        )


def _denied(host: Host, told: UnitConfig) -> str:
    """Return etcd's words where our certificate is no root user's; only such a one may list users, in any release."""
    try:
        host.run(
            Command(
                scripts.load("etcdctl/read"),
                (*told.argv, "user", "list"),
                about="list etcd's users",
                writes=False,
            )
        )
    except CommandFailed as error:
        if found := DENIAL.search(error.stderr):
            return found[1]
        raise
    return ""
