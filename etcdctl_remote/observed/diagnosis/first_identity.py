"""Recognise an etcd that first started alone, and was configured as one of several members afterwards. Pure.

Debian's package starts etcd when it is installed. etcd reads `initial-cluster` only without data, so it stays alone.

The advice never claims that the data has no keys, because etcd counts only those of the v3 API. Only
`features/reinstall/contents.py` can prove that.
"""

import shlex
from dataclasses import dataclass

from ...desired.host import identity
from ...remote.runners import Runner, Unit
from ...values.codes import Coded
from ...values.finding import Finding
from ...values.fix import NO_FIX, Fix, by_hand, on_host, run, steps, when
from ...values.quantities import pluralize
from ..state import ClusterState, HostState

FIRST_DATA = "moved-aside.first-start"
CAUSE = (
    "etcd ignores initial-cluster, because its data is that of a cluster of one. Debian's package creates such data when "
    "it is installed, and so does a plain snapshot restore"
)


def started_alone(host: HostState) -> bool:
    """Whether the settings of the host's etcd list several members, but its cluster ID derives from its member ID alone.

    A cluster ID is a hash of its first members' IDs. A cluster of one that has grown since, by its own list, does not count.
    """
    if host.ids_in_log is None or len(host.own_members) > 1:
        return False
    cluster_id, member_id = host.ids_in_log
    founders = host.unit.settings.get("initial-cluster", "").split(",")
    names = {entry.partition("=")[0] for entry in founders if entry}
    return len(names) > 1 and cluster_id == identity.cluster_id([member_id])


@dataclass(frozen=True)
class FirstIdentity:
    """An etcd that keeps the identity of its first start."""

    node: str
    member: str
    """The member's name in etcd's settings."""
    runner: Runner
    data: str
    wal: str
    """Its `wal-dir`, if it has one."""
    v3_keys: int | None = None
    """None if it was not examined."""
    shows_v2_use: bool = False
    """Whether its files show keys or requests of the v2 API."""

    @property
    def symptom(self) -> Coded:
        symptom = f"{self.node}: it keeps the identity of its first start"
        if self.v3_keys:
            symptom += f", and holds {pluralize(self.v3_keys, 'key')} of the v3 API"
        if self.shows_v2_use:
            symptom += ". Its files show use of the v2 API"
        return Coded("first-identity", symptom)

    def finding(self, state: ClusterState) -> Finding:
        """Advise how this etcd can join the observed cluster. A former member of that cluster must never start empty."""
        entry = next((member for member in state.last_members if member.name == self.member), None)
        cause = CAUSE
        if self.v3_keys is None:
            fix = steps("keep its data", when("if it is down", self.runner.advise_start(self.node))).then(
                run("status")
            )
        elif entry and entry.started:
            cause = f"{self.member} has run in this cluster with other data than that in {self.data}"
            rejoin = run("remove-node", name=self.node).also("add it as a new member")
            fix = by_hand("do not start it empty: give it that data again").or_else(rejoin)
        else:
            condition = "to make it join" if entry else "if it has never run as a member of this cluster"
            joining = self._advise_saving_v2_keys() if self.shows_v2_use else self.advise_moving()
            fix = steps(when(condition, joining), self._advise_restoring())
        return Finding("first-identity", self.symptom, fix, details=(cause,))

    @property
    def _aside(self) -> str:
        return f"{self.data}/{FIRST_DATA}"

    def advise_moving(self) -> Fix:
        """Say how the data is moved aside, and what that costs: no caller has proof that it holds no keys."""
        cost = "clients then no longer see any keys in that data"
        if self.wal or not isinstance(self.runner, Unit):
            return steps(self._describe_moving(), cost)
        move = shlex.join(("mv", "-T", f"{self.data}/member", self._aside))
        start = f"systemctl daemon-reload && systemctl --no-block start {self.runner}"
        line = f"systemctl stop {self.runner} && {move} && {start}"
        return steps(
            on_host(self.node, f"sudo sh -c {shlex.quote(line)}").which("moves its data aside"), cost
        )

    def _describe_moving(self) -> str:
        log = f", move the files in {self.wal} to a safe place" if self.wal else ""
        return f"stop {self.runner}{log}, move {self.data}/member to {self._aside}, and start it again"

    def _advise_saving_v2_keys(self) -> Fix:
        """Print no command for the move, because people type advice as printed."""
        copy = "first copy the v2 keys that you need, while it runs with enable-v2: no backup or restore holds them"
        return steps(copy, f"only then {self._describe_moving()}")

    def _advise_restoring(self) -> Fix:
        if not self.v3_keys:
            return NO_FIX
        restore = run("restore", from_=f"{self.node}:{FIRST_DATA}", foreign=True, prefix="/")
        return when(
            "to bring its v3 keys into the cluster afterwards",
            restore.remark("(or with the prefix that they have)"),
        )
