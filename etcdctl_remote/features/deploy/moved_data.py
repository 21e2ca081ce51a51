"""The data that `destroy` has moved aside on a host."""

from __future__ import annotations

import re
from contextlib import suppress

from ... import scripts
from ...desired.host.identity import Identity
from ...desired.inventory.model import ClusterSpec
from ...remote.host import Command, Host

DATE = re.compile(r"2[0-9]{7}T[0-9]{6}")  # such as 20250131T235959


def read_moved(cluster: ClusterSpec, host: Host) -> dict[str, Identity]:
    """Return the member of each directory that was moved aside, by date. Other clusters and nodes are left out."""
    words = (cluster.paths.data, cluster.paths.wal or "")
    command = Command(scripts.load("deploy/moved"), words, "look for data that was moved aside", writes=False)
    by_date = {}
    for line in host.run(command).text.split("\n"):
        date, _, content = line.partition(" ")
        with suppress(ValueError):
            identity = Identity.decode(content.encode())
            if DATE.fullmatch(date) and (identity.cluster, identity.name) == (cluster.name, host.name):
                by_date[date] = identity
    return by_date
