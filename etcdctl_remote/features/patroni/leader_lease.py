"""Tell by its lease renewals if Patroni's leader reaches etcd. Its key is no proof: a starting etcd extends leases."""

from __future__ import annotations

import time
from collections.abc import Callable
from dataclasses import dataclass, field

from ...etcd.api.gateway import MemberApi
from ...observed.clients.patroni import LEADER, PatroniScope
from ...observed.data import keys


@dataclass
class LeaderLeases:
    """Remembers when each lease would expire if nobody renewed it. A later expiry then proves a renewal."""

    clock: Callable[[], float] = time.monotonic
    _expiries: dict[tuple[int, int], float] = field(default_factory=dict)
    """The latest time at which each lease would expire, by lease and raft term: an election extends all leases."""

    def renewed(self, etcd: MemberApi, scope: PatroniScope) -> bool:
        """Whether the lease of the leader key was renewed since the first call. Raises `gateway.ERRORS`."""
        leaders = etcd.ask("/v3/kv/range", {"key": keys.to_base64(scope.prefix + LEADER)}).get("kvs")
        if not leaders:
            return False
        lease = leaders[0].get("lease", 0)
        asked_at = self.clock()
        answer = etcd.ask("/v3/lease/timetolive", {"ID": lease})
        seconds: int = answer.get("TTL", 0)
        if not 0 < seconds <= answer.get("grantedTTL", 0):  # expired, or extended by an election
            return False
        term = answer.get("header", {}).get("raft_term", 0)
        latest_expiry = self.clock() + seconds + 1  # etcd rounds down
        # The lease was renewed if its earliest possible expiry is now after the latest possible one of the first call.
        first_latest_expiry = self._expiries.setdefault((lease, term), latest_expiry)
        return asked_at + seconds > first_latest_expiry
