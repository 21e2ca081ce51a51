"""What another version means for etcd's auth: it may deny us the members' status, or not work with a client."""

from collections.abc import Collection

from ... import scripts
from ...desired.etcd import advisories, advisory_table, versions
from ...desired.inventory.model import Version
from ...engine import tokens
from ...engine.session.session import Session
from ...errors import CommandFailed, Refused
from ...etcd.api.responses import DENIAL
from ...observed.host.unit_state import UnitConfig
from ...observed.member import auth
from ...observed.state import ClusterState
from ...plan.step import Plan
from ...remote.host import Command, Host
from ..clients import endpoint_change
from ..patroni import patroni


def check_clients(session: Session, target: Version) -> Plan:
    """Say what the restarts and the new version mean for clients. Refused if they would lose their endpoints."""
    endpoint_change.refuse_pending(session)
    restarts = Plan("", notes=tuple(tokens.restart_notes(session)))
    return restarts.then(patroni.warnings(session, target, auth=tokens.auth_seen_enabled(session)))


def refuse_status_denied(session: Session, state: ClusterState, stops: Collection[Version]) -> None:
    """Refuse if a version on the way (`stops`) would deny us the status: a member that runs it could not be observed."""
    root_only = [version for version in stops if advisories.hides_status(version)]  # only root sees it
    configs = state.installed
    if not root_only or not configs:
        return
    errors = session.fleet.each(
        lambda host: _find_denial(host, configs[host.name]),
        tuple(configs),
        doing="checking permissions in etcd",
    )
    if denied := {name: why for name, why in sorted(errors.items()) if why}:
        newest_patch = versions.newest(root_only[0].minor_version)
        alternative = ""
        if not advisories.hides_status(newest_patch):
            alternative = f"; or choose etcd {newest_patch}, which does not have this problem"
        raise Refused.unchanged(
            f"etcd's authentication is enabled, and etcd {root_only[0]} denies `endpoint status` to users without the root "
            f"role ({advisory_table.HIDDEN_STATUS_BUG}), so the health of its members could not be checked",
            f"{auth.advise_users(denied, session.cluster.paths.etcdctl)}{alternative}",
            {name: f"{auth.user(name)} does not have the root role ({why})" for name, why in denied.items()},
        )


def _find_denial(host: Host, config: UnitConfig) -> str:
    """Return etcd's error if our certificate lacks the root role. In every version, only that role may list users."""
    words = (*config.argv, "user", "list")
    try:
        host.run(Command(scripts.load("etcdctl/read"), words, about="list etcd's users", writes=False))
    except CommandFailed as error:
        if denial := DENIAL.search(error.stderr):
            return denial[1]
        raise
    return ""
