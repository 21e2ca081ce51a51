"""An etcd that somebody else installed on a host: how it is found, what is known of it, and how that is said.

The distribution's package, another tool, a pod of Kubernetes, somebody's own hands: its unit, its places and its
certificates have any name. So a member that runs is known by the database that it has open, and one that does not
by a unit or a static pod of it whose data directory holds a member, or by a member below the directory that ours
would have. It is only looked for where no etcd of ours is installed. Pure, but for the shell that looks.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass

from .. import untrusted
from ..desired.inventory.model import ClusterSpec
from ..quantities import size

PORTS = frozenset({2379, 2380})
"""Those of an etcd that nobody gave others: of one that could be started it is not known."""
UNIT = "etcd.service"
STAYS = "leave it as it is, and take the node out of the inventory"
"""What to do about an etcd, or its data, that is somebody else's: whatever else one did there might end it."""


@dataclass(frozen=True)
class Foreign:
    """One etcd of another installation, which has data."""

    data: str
    """As it sees it: in a container that may be a place of the container's."""
    runs: bool = False
    version: str = ""
    """Empty if nothing tells it."""
    unit: str = ""
    """The unit, or the manifest of a static pod, that runs it; empty if none does."""
    program: str = ""
    contained: bool = False
    elsewhere: bool = False
    """Whether its data is in a file system of the container's own: no place on the host."""
    pod: bool = False
    size: int | None = None
    """Bytes of its database."""
    ports: frozenset[int] = PORTS

    def __str__(self) -> str:
        """Say what it is, where, and how much it holds."""
        what = f"etcd {self.version}" if self.version else "an etcd"
        is_ = "runs here, with data" if self.runs else "is here, with data, and does not run"
        held = f" ({size(self.size)})" if self.size else ""
        return f"{what} of another installation {is_}: {', '.join(filter(None, (self._by, f'{self.data}{held}')))}"

    @property
    def _by(self) -> str:
        if self.contained:
            inside = "a pod of Kubernetes" if self.pod else "a container"
            return f"{self.unit}, in {inside}" if self.unit.endswith(".service") else inside
        return " runs ".join(filter(None, (self.unit, self.program)))

    def in_the_way(self, cluster: ClusterSpec) -> bool:
        """Whether ours would take its place: its unit, its data directory or one of its ports."""
        mine = {cluster.ports.client, cluster.ports.peer}
        places = {path for path in (cluster.paths.data, cluster.paths.wal) if path}
        within = any(f"{self.data}/".startswith(f"{path}/") for path in places)
        return self.unit == UNIT or (within and not self.elsewhere) or not mine.isdisjoint(self.ports)


def foreign(lines: Sequence[str]) -> tuple[Foreign, ...]:
    """Read what the shell saw; each place once, as whoever runs there has it."""
    found: dict[str, Foreign] = {}
    for said in _records(lines):
        data = next(iter(said.get("data") or said.get("idle") or ()), "")
        if data and data not in found:
            found[data] = _one(data, said)
    return tuple(found.values())


def _records(lines: Sequence[str]) -> list[dict[str, list[str]]]:
    records: list[dict[str, list[str]]] = []
    for line in lines:
        key, equals, value = line.partition("=")
        if key in ("process", "idle"):
            records.append({})
        if equals and records:
            records[-1].setdefault(key, []).append(untrusted.clean(value))
    return records


def _one(data: str, said: dict[str, list[str]]) -> Foreign:
    first = {key: values[0] for key, values in said.items()}
    ports = frozenset(int(port) for port in said.get("port", ()) if re.fullmatch(r"[0-9]{1,5}", port))
    bytes_ = first.get("size", "")
    return Foreign(
        data,
        runs="process" in said,
        version=untrusted.matching(untrusted.RELEASE, first.get("version")),
        unit=first.get("unit", ""),
        program=first.get("program", ""),
        contained="contained" in said,
        elsewhere="elsewhere" in said,
        pod="pod" in said,
        size=int(bytes_) if re.fullmatch(r"[0-9]{1,18}", bytes_) else None,
        ports=ports or (PORTS if first.get("unit") or "process" in said else frozenset()),
    )
