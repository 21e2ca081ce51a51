"""The data that `destroy` has moved aside on a host."""

from __future__ import annotations

import re
from contextlib import suppress

from ... import scripts
from ...desired.host.identity import Identity
from ...desired.inventory.model import ClusterSpec
from ...remote.host import Command, Host

DATE = re.compile(r"2[0-9]{7}T[0-9]{6}")


def read_moved(cluster: ClusterSpec, host: Host) -> dict[str, Identity]:
    """Return, by date, whose data it is. That of other clusters and other nodes is left out."""
    words = (cluster.paths.data, cluster.paths.wal or "")
    command = Command(scripts.load("data/moved"), words, "look for data that was moved aside", writes=False)
    found = {}
    for line in host.run(command).text.split("\n"):
        date, _, content = line.partition(" ")
        with suppress(ValueError):
            identity = Identity.decode(content.encode())
            if DATE.fullmatch(date) and (identity.cluster, identity.name) == (cluster.name, host.name):
                found[date] = identity
    return found
