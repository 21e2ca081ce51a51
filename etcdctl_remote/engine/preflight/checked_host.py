"""One host, with everything that its checks need."""

from collections.abc import Callable, Iterable
from dataclasses import dataclass

from ...desired.inventory.model import ClusterSpec, NodeSpec
from ...observed.host.findings import CheckResult, Grade
from ...pki.generation import Generation
from ...values.fix import Fix, steps
from .facts import Facts

MIB = 1 << 20
GIB = 1 << 30


@dataclass(frozen=True)
class CheckedHost:
    cluster: ClusterSpec
    node: NodeSpec
    facts: Facts
    generation: Generation  # the cluster's certificates and token, from the certificate store
    offset: float = 0.0
    """Seconds by which the clock is ahead of the median of all nodes."""

    @property
    def deployed(self) -> bool:
        """Whether it was deployed for this cluster: its marker file names the cluster, or its unit has our token."""
        return self.facts.marker == self.cluster.name or self.facts.token == self.generation.token

    @property
    def has_member(self) -> bool:
        """Whether a member of this cluster has its data here. If so, `deploy` must start it, as `start` would."""
        return self.facts.runs_our_etcd or (self.deployed and self.facts.data == "member")

    @property
    def has_our_log(self) -> bool:
        """Whether the write-ahead log here is this cluster's. It may be the only trace after the host was reinstalled."""
        formed = self.generation.formed  # the store's record of the cluster; None if never seen running
        return formed is not None and self.facts.wal_cluster_id == formed.cluster_id

    def finding(self, check: str, result: Grade, seen: str, fix: Fix | str = "") -> CheckResult:
        return CheckResult(self.node.name, check, result, seen, steps(fix))


Check = Callable[[CheckedHost], Iterable[CheckResult]]
