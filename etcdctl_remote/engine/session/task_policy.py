"""The description of a task: which shared checks apply to it, and what follows its plan, such as updating the clients.

`checked_session.py` makes the checks at login, and `tasks/runner/parts.py` adds to the plan. Each default is the safe
choice: a task that says nothing gets every check.
"""

from dataclasses import dataclass, replace
from enum import Enum, auto
from typing import TYPE_CHECKING, Literal

from ...desired.inventory.abilities import allows
from ...errors import Refused
from ...values.codes import Coded

if TYPE_CHECKING:
    from ...desired.inventory.model import ClusterSpec
    from ...pki.generation import Due
    from ...values.ending import Ending

Mode = Literal["read", "command", "change"]
"""`read`: the connections refuse every command that could change a host. `command`: they allow such commands, and the
journal is written. `change`: in addition, the lock is taken, and the hosts get a record of the change."""


class StoreUse(Enum):
    """What a task does with the certificate store, and so what happens if the store is older than what the hosts have."""

    INSTALLS = auto()
    """The task installs certificates, so it is refused with an outdated store."""
    IMPORTS_REVOCATIONS = auto()
    """The task is refused with an outdated store, unless only revocations are missing."""
    CONNECTS = auto()
    """The task is refused only if the members would reject the outdated certificates."""
    OPTIONAL = auto()
    """The task runs as on a computer without a store."""
    REPLACES = auto()
    """The task replaces the store, which may even be another cluster's. So hosts are recognised by the cluster's name."""
    UNCHECKED = auto()
    """The hosts' records are not even read."""


@dataclass(frozen=True)
class ClientUpdate:
    """What a task does for the clients, after its own plan."""

    sets_auth: bool = False
    """Whether the task applies the inventory's `auth` and `clients`. Other tasks serve the clients as they were deployed."""
    admits: bool = False
    """Whether the task decides who gets in, as only `deploy` does. Other tasks give a revoked client nothing."""
    rebuilds: bool = False
    """Whether the task replaces etcd's data, and with it the users."""
    to_renew: Due | None = None
    """Which certificates to renew; by default those that have expired."""
    new_passwords: bool = False
    new_secrets: tuple[str, ...] = ()
    """The clients whose secrets a deleted host has. They get new ones, unless an earlier run has made those."""
    new_commands: bool = False
    """Whether the inventory's `reload` and `ready` run, although they may not be deployed: `deploy` is at work."""
    new_ca: bool = False
    """Whether the task replaces the client CA, so that it can sign even if the old key is lost."""
    keeps_members: bool = False
    """Whether the task leaves the members and their settings as they are. The runner sets it from the policy."""
    leaving: str = ""
    """The node that the task removes."""


REBUILT = ClientUpdate(sets_auth=True, rebuilds=True)
"""What the clients need after etcd's data was replaced."""


@dataclass(frozen=True)
class BackupRecord:
    """The hosts' record of the last change, as a backup's manifest has it."""

    name: str
    text: str
    proven: bool  # whether a signature or the journal proves the backup's origin


@dataclass(frozen=True)
class TaskPolicy:
    """The description of one task."""

    task: str
    mode: Mode = "change"
    dry_run: bool = False
    """Whether this is the dry run of a change. Its mode is `read`, but it gets the checks of a change."""
    needs_all_hosts: bool = True
    """If False, the task continues without hosts that are unreachable, are not this cluster's, lack their `interface`, or
    cannot be locked. A change always needs the lock on a majority."""
    store: StoreUse = StoreUse.INSTALLS
    writes_units: bool = True
    """Whether the task may apply the inventory's settings to a member."""
    named_for: tuple[str, ...] = ()
    """The prefixes of the inventory's keys whose edits the task is meant to apply, although it is no `deploy`."""
    clients: ClientUpdate | None = ClientUpdate()
    """What the task does for the clients; None if it leaves them alone."""
    keeps_schedule: bool = True
    """Whether the task brings the nodes' backup schedule up to date, if they have one."""
    sets_schedule: bool = False
    """Whether the task applies the inventory's `backup.schedule`."""
    changes_members: bool = False
    """Whether the task brings the units' member lists up to date too, so that it can end any member change."""
    converges: bool = False
    """Whether the task also removes, joins, upgrades and renews. It does not need the hosts of nodes that it removes."""
    repairs_data: bool = False
    """Whether the task repairs one of several members with different data, so that the others may still differ after it."""
    sets_recipients: bool = False
    """Whether the task sets who may read the shared store and the backups, and which backups are kept."""
    needs_users: bool = True
    """Whether the etcd users that the nodes' certificates log in as must exist before the task plans."""
    during_restore: bool = False
    """Whether the task may run while a restore is unfinished: it finishes the restore, undoes it, or only stops members."""
    ends_rebuild: bool = False
    """Whether the task runs the last steps of a restore, a recovery or an undo, its own or an unfinished one."""
    undoes: bool = False
    """Whether the task undoes the last restore or recovery."""
    during_adoption: bool = False
    """Whether the task may run while an adoption is unfinished: it brings members back, and knows their old units."""
    adopts: bool = False
    """Whether hosts may have an etcd of another installation."""
    replaces_other: bool = False
    """Whether the task itself judges the etcd of another installation, and moves it aside."""
    outdated: bool | None = None
    """Whether `--outdated` lets the task run despite another operator's newer changes; None without such a flag."""
    unshared: bool | None = None
    """Whether hosts may get a CA that `pki.shared` lacks; None if the task has no `--unshared`."""
    backup: BackupRecord | None = None
    """The record in the backup that the task restores. It is used in place of the records of blank hosts."""
    ending: Ending | None = None
    """The command that finishes the task if its run does not end; the hosts record it. None for a task that has a note of
    its own (a restore, an adoption), makes one request, or repairs a fault for which `status` advises it anyway."""

    @property
    def checks_as_change(self) -> bool:
        return self.mode == "change" or self.dry_run

    @property
    def installs(self) -> bool:
        return self.store in (StoreUse.INSTALLS, StoreUse.IMPORTS_REVOCATIONS)

    @property
    def rebuilds(self) -> bool:
        return self.clients is not None and self.clients.rebuilds

    @property
    def leaves_out_retired(self) -> bool:
        """Whether the task builds a new cluster, without the nodes that have `remove: true`."""
        return self.rebuilds and not self.undoes and self.task != "destroy"

    @property
    def sets_auth(self) -> bool:
        return self.clients is not None and self.clients.sets_auth


def upkeep_policy(task: str, ending: Ending | None = None) -> TaskPolicy:
    """Describe a change that installs nothing from this folder, and needs only a majority of the hosts."""
    return TaskPolicy(
        task,
        needs_all_hosts=False,
        store=StoreUse.CONNECTS,
        writes_units=False,
        clients=None,
        keeps_schedule=False,
        ending=ending,
    )


def read_policy(task: str, mode: Mode = "read", store: StoreUse = StoreUse.OPTIONAL) -> TaskPolicy:
    """Describe a task that leaves the cluster as it is."""
    return replace(upkeep_policy(task), mode=mode, store=store)


def rebuild_policy(task: str, *, outdated: bool, backup: BackupRecord | None = None) -> TaskPolicy:
    """Describe a task that gives all members other data."""
    return TaskPolicy(
        task,
        clients=REBUILT,
        needs_users=False,
        during_restore=True,
        ends_rebuild=True,
        during_adoption=True,
        outdated=outdated,
        backup=backup,
    )


def refuse_attached(cluster: ClusterSpec, task: str) -> None:
    """Refuse a task that needs our own installation."""
    if not allows(cluster, task):
        message = f"this task does not run on {cluster.name}, which another tool manages (`managed: false`)"
        hint = "`help attached` lists the tasks that work"
        if task == "deploy":
            from ...desired.inventory import other_installation  # noqa: PLC0415 (`health` loads this module)

            hint = f"{other_installation.advise_both_ways(cluster)}. Otherwise, {hint}"
        raise Refused(Coded("not-managed", message), hint)
