"""Read which members raft itself knows, from the leader's /debug/vars. Pure."""

from __future__ import annotations

import json
import re

from ...values import untrusted

PATH = "/debug/vars"
"""etcd 3.4 to 3.7 serve it on the client port, without a login."""
_ID = re.compile(r"[0-9a-f]{1,16}")


def replicated_ids(page: str) -> frozenset[int]:
    """Return the voters and learners to which a leader sends its log. Empty for a follower, or for any other page."""
    try:
        progress = json.loads(page)["raft.status"]["progress"]
        return frozenset(int(untrusted.matching(_ID, id), 16) for id in progress)
    except (ValueError, LookupError, TypeError, RecursionError):
        return frozenset()
