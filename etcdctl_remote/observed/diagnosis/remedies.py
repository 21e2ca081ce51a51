"""The remedies that advice names, each worded for our installation and for an attached cluster. Pure.

An attached cluster is one that another tool has installed. Fewer tasks run on it, and its wording names only those.
"""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum, unique

from ...desired.inventory.model import ClusterSpec
from ...remote.runners import OUR_UNIT, Runner, StaticPod, Stoppable, Unit
from ..state import ClusterState, Data, HostState

OWNER = "the tool that installed the cluster"
ERASES = "Bitnami's start script can erase the data"
RESTORE = "`restore --from latest`"
RESTORE_BEST = f"{RESTORE} (if `status` lists a better copy, use that)"
"""For advice from code that has not compared the backups and the members' data to find the best copy."""


@unique
class Remedy(Enum):
    """Something that helps, as a pair: (words for our installation, for an attached one). `say` fills in the braces."""

    START = "run `start`", "{start}"
    REPAIR_OR_START = "run `deploy` or `start`", "{start}"
    RESTART = "run `sudo systemctl restart --no-block etcd` on {node}", "{restart}"
    RESTART_ALL = "run `restart`", "{restart}"
    STOP_ALL = "run `stop`", "{stop}"
    CONTINUE = "run `sudo systemctl kill -s CONT etcd`", "run `sudo kill -CONT {pid}`"
    ENABLE = "run `deploy`", "run `sudo systemctl enable {runner}` on {node}"
    LOAD_UNIT = "`deploy`", "{start}"
    AFTER_EDIT = "run `deploy`", "{start}"
    FIX_LOGGED = "{fix}", "mend what the log names, on {node} or in {runner}, then {start}"
    FIX_SETTING = "{fix}, if it is wrong there. Then run `deploy`, which rewrites the unit", "{fix}"
    REPLACE = "`replace-node --name {node}`", "{replace}"
    JOIN = (
        "run `{task} --name {node}` to add it",
        "if it was removed on purpose, run `remove-node --name {node}`; otherwise run {replace}",
    )
    START_LEARNER = "start it first with `add-node`", "start it first"
    PROMOTE = (
        "`add-node --name {node}` promotes it once it has caught up",
        "{node} is a learner, and does not vote: finish its join with {owner}, or run {replace}",
    )
    GIVE_UP_MEMBER = (
        "put a new host at its address, then run `replace-node --name {node}`",
        "run `remove-node --name {node}`",
    )
    GIVE_UP_HOST = "put a blank host at its address or remove it from the inventory", "delete it from `nodes`"
    DESTROY = "`destroy`", "{owner}"
    UPGRADE = "run `upgrade --to {version}`", "upgrade to {version} with {owner}"
    UPGRADE_TO_DEFRAG = (
        "first run `upgrade --to 3.5.6`, or upgrade to a newer version",
        "upgrade to 3.5.6 or newer with {owner}. If the database is full, first double --quota-backend-bytes there, "
        "and run `alarms.resolve`",
    )
    SET = (
        "set `settings: {{{settings}}}` in the inventory and run `deploy`",
        "give etcd the settings {{{settings}}}, with {owner}",
    )
    RAISE_QUOTA = "raise `settings.{flag}` and run `deploy`", "raise `{flag}` in {file} and {restart}"
    SET_QUOTA = "the inventory's `settings`", "each member's settings, and {restart}"
    MORE_CPU = "set `service: {{CPUWeight: 10000}}` in the inventory and run `deploy`", "give etcd more CPU"
    RAISE_CPU_LIMIT = (
        "raise or remove `CPUQuota`; `systemctl cat etcd` on that host shows where it is set, or its slice",
        "raise or remove its CPU limit, with {owner}",
    )
    RAISE_MEMORY_LIMIT = (
        "raise `MemoryMax` and `MemoryHigh` (see `systemctl cat etcd` there)",
        "raise its memory limit with {owner}",
    )
    READ_KEYS = "`etcdctl --node {node} -c 'get {keys}'`", "etcdctl's `get {keys}` on {node}"
    DELETE_KEYS = "`etcdctl -c 'del …'` still works", "see `usage`"

    def __init__(self, ours: str, attached: str) -> None:
        self.ours = ours
        self.attached = attached


@dataclass(frozen=True)
class Wording:
    """Puts remedies into words for a cluster that we have installed."""

    def say(self, remedy: Remedy, node: str = "", **values: object) -> str:
        """Word a remedy for a `node`, or else for all members."""
        return remedy.ours.format(node=node, **values)


@dataclass(frozen=True)
class AttachedWording(Wording):
    """Puts remedies into words for a cluster that another tool has installed. They depend on what runs each member."""

    hosts: tuple[HostState, ...] = ()

    def say(self, remedy: Remedy, node: str = "", **values: object) -> str:
        hosts = [host for host in self.hosts if node in ("", host.node)]
        down = [host for host in hosts if not host.unit.running and host.data in (Data.MEMBER, Data.UNKNOWN)]
        # The words for {start}, {restart} and {replace}: our tasks, unless a special case below overrides them.
        tasks = {"start": "run `start`", "replace": OURS.say(Remedy.REPLACE, node)}
        tasks["restart"] = f"run `restart --node {node}`" if node else "run `restart`"
        if any(map(is_started_by_hand, self.hosts)):
            tasks["start"] = f"start etcd with {OWNER}"
            tasks["restart"] = f"restart {node or 'the members one at a time'} with {OWNER}"
        if not all(map(can_rejoin, hosts or self.hosts)):
            tasks["replace"] = f"`remove-node --name {node}` once it is stopped, and add it with {OWNER}"
        if down and all(is_started_by_hand(host) or kubelet_retries(host) for host in down):
            tasks["start"] = "; ".join(runner_on(host).advise_start(host.node) for host in down)
        if any(host.installed and host.installed.start_erases for host in hosts):
            for task in ("start", "restart"):
                tasks[task] = f"run `backup` first, because {ERASES}; then {tasks[task]}"
        tasks["stop"] = " and ".join(map(_advise_stop, hosts)) or "stop etcd"
        runner = runner_on(hosts[0]) if hosts else "its settings"
        return remedy.attached.format(node=node, owner=OWNER, runner=runner, **tasks, **values)


OURS = Wording()


def wording_of(cluster: ClusterSpec, state: ClusterState | None = None) -> Wording:
    hosts = tuple(state.hosts.values()) if state else ()
    return OURS if cluster.managed else AttachedWording(hosts)


def wording_on(*hosts: HostState) -> Wording:
    """Return the wording that fits the installation on these hosts. This is for code that has no inventory."""
    attached = any(host.installed and host.installed.connect for host in hosts)  # ours have no `connect`
    return AttachedWording(hosts) if attached else OURS


def command_for_lost_data(host: HostState) -> str:
    """Name the task that gives a member new data, for code that sees only its host."""
    if host.members is None:  # it gave no member list, so count the members in its unit
        size = len(host.installed.initial_cluster) if host.installed else 0
        return command_for_lost_member(host.node, size, wording_on(host))
    if sum(not member.learner for member in host.members) == 1 and not host.health.learning:  # sole voter
        return RESTORE_BEST
    return wording_on(host).say(Remedy.REPLACE, host.node)


def command_for_lost_member(node: str, size: int, wording: Wording = OURS) -> str:
    """Name the task for a member that is down without its data. `replace-node` needs a quorum of the others.

    `size` is the number of members, or 0 if that is unknown.
    """
    if size == 1:
        return RESTORE_BEST
    if size == 2:  # the one other member has no quorum
        return "`recover`"
    return f"{wording.say(Remedy.REPLACE, node)}, or `recover` if there is no quorum"


def runner_on(host: HostState) -> Runner:
    return host.installed.runner if host.installed else OUR_UNIT


def is_started_by_hand(host: HostState) -> bool:
    """Whether no task stops or starts this member."""
    return host.installed is not None and host.installed.by_hand


def can_rejoin(host: HostState) -> bool:
    """Whether `replace-node` works for this member: our tasks control it, and it runs in a unit or a static pod."""
    return isinstance(runner_on(host), Unit | StaticPod) and not is_started_by_hand(host)


def kubelet_retries(host: HostState) -> bool:
    runner = runner_on(host)
    return isinstance(runner, StaticPod) and not runner.stopped


def _advise_stop(host: HostState) -> str:
    runner = runner_on(host)
    return runner.advise_stop(host.node) if isinstance(runner, Stoppable) else f"stop {runner} on {host.node}"
