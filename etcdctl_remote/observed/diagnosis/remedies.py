"""The remedies that advice names, each worded for our installation and for an attached cluster. Pure.

An attached cluster is one that another tool has installed. Fewer tasks run on it, and its wording names only those.
"""

from dataclasses import dataclass
from enum import Enum, unique
from functools import reduce

from ...desired.inventory.model import ClusterSpec
from ...remote.runners import OUR_UNIT, Runner, StaticPod, Stoppable, Unit
from ...values.fix import Fix, by_hand, on_host, run, steps
from ..state import ClusterState, Data, HostState

OWNER = "the tool that installed the cluster"
ERASES = "Bitnami's start script can erase the data"
STOP_ETCD = "sudo systemctl stop etcd"
RESTORE = run("restore", from_="latest")
RESTORE_BEST = RESTORE.remark("(if `status` lists a better copy, use that)")
"""For advice from code that has not compared the backups and the members' data to find the best copy."""
RECOVER = run("recover").remark("to rebuild the cluster from the data that is left")
SALVAGE = steps(run("recover").which("salvages what is sound"), "delete no file")


@unique
class Remedy(Enum):
    """Words for a message, as a pair: (for our installation, for an attached one). `say` fills in the braces."""

    START_LEARNER = "start it first with `add-node`", "start it first"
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
    DELETE_KEYS = "`etcdctl -c 'del …'` still works", "see `usage`"

    def __init__(self, ours: str, attached: str) -> None:
        self.ours = ours
        self.attached = attached


@dataclass(frozen=True)
class Wording:
    """The fixes for a cluster that we have installed. Without a `node`, a fix is for all members."""

    def say(self, remedy: Remedy, **values: object) -> str:
        return remedy.ours.format(**values)

    def start(self, node: str = "") -> Fix:
        return run("start")

    def start_edited(self, node: str = "") -> Fix:
        """Start a member after its unit has changed."""
        return run("deploy")

    def restart(self, node: str = "") -> Fix:
        return on_host(node, "sudo systemctl restart --no-block etcd") if node else run("restart")

    def restart_edited(self, node: str = "") -> Fix:
        """Restart a member after its unit has changed. The task `restart` reloads by itself."""
        restart = self.restart(node)
        return (
            on_host(node, "sudo systemctl daemon-reload").then(restart) if node and self is OURS else restart
        )

    def stop(self) -> Fix:
        return run("stop")

    def replace(self, node: str) -> Fix:
        return run("replace-node", name=node)

    def promote(self, node: str) -> Fix:
        return run("add-node", name=node).which("promotes it once it has caught up")

    def read_keys(self, node: str, keys: str) -> Fix:
        return run("etcdctl", node=node, c=f"get {keys}")


@dataclass(frozen=True)
class AttachedWording(Wording):
    """The fixes for a cluster that another tool has installed. They depend on what runs each member."""

    hosts: tuple[HostState, ...] = ()

    def say(self, remedy: Remedy, **values: object) -> str:
        return remedy.attached.format(owner=OWNER, restart=self.restart(), **values)

    def start(self, node: str = "") -> Fix:
        stopped = (host for host in self._hosts(node) if not host.unit.running)
        down = [host for host in stopped if host.data in (Data.MEMBER, Data.UNKNOWN)]
        start = by_hand(f"start etcd with {OWNER}") if self._needs_owner else run("start")
        if down and all(is_started_by_hand(host) or kubelet_retries(host) for host in down):
            start = steps(*(runner_on(host).advise_start(host.node) for host in down))
        return self._after_backup(node, start)

    def start_edited(self, node: str = "") -> Fix:
        return self.start(node)

    def restart(self, node: str = "") -> Fix:
        by_owner = by_hand(f"restart {node or 'the members one at a time'} with {OWNER}")
        return self._after_backup(node, by_owner if self._needs_owner else run("restart", node=node))

    def stop(self) -> Fix:
        return reduce(Fix.also, map(_advise_stop, self.hosts)) if self.hosts else by_hand("stop etcd")

    def replace(self, node: str) -> Fix:
        if all(map(can_rejoin, self._hosts(node) or self.hosts)):
            return super().replace(node)
        return run("remove-node", name=node).remark("once it is stopped").also(f"add it with {OWNER}")

    def promote(self, node: str) -> Fix:
        return by_hand(f"finish its join with {OWNER}").or_else(self.replace(node))

    def read_keys(self, node: str, keys: str) -> Fix:
        return by_hand(f"run etcdctl's `get {keys}` on {node}")

    def _hosts(self, node: str) -> list[HostState]:
        return [host for host in self.hosts if node in ("", host.node)]

    @property
    def _needs_owner(self) -> bool:
        return any(map(is_started_by_hand, self.hosts))

    def _after_backup(self, node: str, start: Fix) -> Fix:
        if any(host.installed and host.installed.start_erases for host in self._hosts(node)):
            return run("backup").remark(f"first, because {ERASES}").then(start)
        return start


OURS = Wording()


def wording_of(cluster: ClusterSpec, state: ClusterState | None = None) -> Wording:
    hosts = tuple(state.hosts.values()) if state else ()
    return OURS if cluster.managed else AttachedWording(hosts)


def wording_on(*hosts: HostState) -> Wording:
    """Return the wording that fits the installation on these hosts. This is for code that has no inventory."""
    attached = any(host.installed and host.installed.connect for host in hosts)  # ours have no `connect`
    return AttachedWording(hosts) if attached else OURS


def command_for_lost_data(host: HostState) -> Fix:
    """Name the task that gives a member new data, for code that sees only its host."""
    if host.members is None:  # it gave no member list, so count the members in its unit
        size = len(host.installed.initial_cluster) if host.installed else 0
        return command_for_lost_member(host.node, size, wording_on(host))
    if sum(not member.learner for member in host.members) == 1 and not host.health.learning:  # sole voter
        return RESTORE_BEST
    return wording_on(host).replace(host.node)


def command_for_lost_member(node: str, size: int, wording: Wording = OURS) -> Fix:
    """Name the task for a member that is down without its data. `replace-node` needs a quorum of the others.

    `size` is the number of members, or 0 if that is unknown.
    """
    if size == 1:
        return RESTORE_BEST
    if size == 2:  # the one other member has no quorum
        return run("recover")
    return wording.replace(node).or_else(run("recover").remark("if there is no quorum"))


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


def _advise_stop(host: HostState) -> Fix:
    runner = runner_on(host)
    if isinstance(runner, Stoppable):
        return runner.advise_stop(host.node)
    return by_hand(f"stop {runner} on {host.node}")
