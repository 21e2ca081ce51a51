"""A restart of members whose programs were replaced is an upgrade, and gets an upgrade's backup and warnings.

A change that etcd does not allow is an obstacle to the start, and is refused before: see `diagnosis/next_version.py`.
"""

from collections.abc import Collection, Mapping

from ...desired.etcd import advisories
from ...desired.etcd.advisory_table import OLD_LOG_CRASH_BUG
from ...desired.inventory.model import Version
from ...engine.session.session import Session
from ...errors import Refused
from ...observed.data.v2_store import read_files
from ...observed.diagnosis.next_version import VersionChange, next_change
from ...observed.state import ClusterState
from ...plan.step import Plan
from ...remote.host import Host
from ...values.codes import Coded
from ...values.dangers import Circumstance, Danger
from ...values.groups import grouped
lazy from ..backups.first_backup import FirstBackup, prepare_backup


def review_upgrade(
    session: Session, state: ClusterState, nodes: Collection[str]
) -> tuple[Plan, FirstBackup | None]:
    """Return the notes and dangers of restarting these members, and the backup to take first."""
    changes = {name: change for name in nodes if (change := next_change(state.hosts[name]))}
    if not changes:
        return Plan(""), None
    _refuse_v2_keys(session, state, changes)
    running = [Version.parse_leading(endpoint.version) for endpoint in state.endpoints.values()]
    backup = prepare_backup(session, running)
    notes = (
        Coded(
            "other-version", f"this changes {', '.join(names)} from etcd {change.running} to {change.coming}"
        )
        for change, names in grouped((change, name) for name, change in changes.items()).items()
    )
    bugs = dict.fromkeys(filter(None, map(_known_harm, changes.values())))
    dangers = (Danger(Circumstance.KNOWN_BUGS, bug) for bug in bugs)
    return Plan("", notes=tuple(notes)).with_dangers(dangers).then(backup.forecast), backup


def _known_harm(change: VersionChange) -> str:
    had_bug, gets_bug = (
        advisories.has_problem(OLD_LOG_CRASH_BUG, each) for each in (change.running, change.coming)
    )
    if gets_bug and not had_bug:
        return f"etcd {change.coming} crashes at its start if its log still has entries of 3.5"
    return advisories.why_avoid(change.coming)


def _refuse_v2_keys(session: Session, state: ClusterState, changes: Mapping[str, VersionChange]) -> None:
    def has_v2_keys(host: Host) -> bool:
        config = state.hosts[host.name].installed
        return bool(config and read_files(host, config.data, session.observer.placement(host.name).wal).keys)

    entering = [name for name, change in changes.items() if change.running.minor < 6 <= change.coming.minor]
    if with_keys := [
        name for name, has in session.fleet.each(has_v2_keys, entering, "look for v2 data").items() if has
    ]:
        raise Refused.unchanged(
            Coded(
                "v2-keys",
                f"etcd 3.6 would not start on {', '.join(with_keys)}, whose data has keys of the v2 API",
            ),
            "put the former program back. Once the cluster is adopted, our upgrade saves and removes those keys",
        )
