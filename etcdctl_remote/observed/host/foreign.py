"""Find and describe an etcd that etcdctl-remote did not install. Pure.

It may come from a distribution's package, another tool, a Kubernetes pod or a manual install, so its unit, directories
and certificates can have any name. A running member is recognised by the database that it has open. A stopped one is
recognised by a unit or static pod whose data directory holds a member. Data that nothing starts, such as the `default/`
that Debian's package leaves, can stay beside ours. We only look on hosts that have no etcd of ours.
"""

import re
from collections.abc import Sequence
from dataclasses import dataclass

from ...desired.inventory.model import ClusterSpec
from ...values import untrusted
from ...values.quantities import size

PORTS = frozenset({2379, 2380})
"""etcd's default ports, assumed for an etcd that could be started and whose ports are unknown."""
UNIT = "etcd.service"
LEAVE_UNTOUCHED = "leave it untouched and remove the node from the inventory"
"""The advice for another installation's etcd or data. Anything else might destroy it."""


@dataclass(frozen=True)
class Foreign:
    """One etcd of another installation, which has data."""

    data: str
    """The path as that etcd sees it, which may be inside a container."""
    runs: bool = False
    version: str = ""
    """Empty if unknown."""
    unit: str = ""
    """The unit, or the manifest of a static pod, that runs it; empty if none does."""
    program: str = ""
    contained: bool = False  # whether it runs in a container
    elsewhere: bool = False
    """Whether its data is in the container's own file system, with no path on the host."""
    pod: bool = False
    size: int | None = None
    """Bytes of its database."""
    ports: frozenset[int] = PORTS

    def __str__(self) -> str:
        what = f"etcd {self.version}" if self.version else "an etcd"
        condition = "is running here and has data" if self.runs else "is stopped here and has data"
        data = f"{self.data} ({size(self.size)})" if self.size else self.data
        details = ", ".join(filter(None, (self._run_by, data)))
        return f"{what} from another installation {condition}: {details}"

    @property
    def _run_by(self) -> str:
        if self.contained:
            inside = "a Kubernetes pod" if self.pod else "a container"
            return f"{self.unit}, in {inside}" if self.unit.endswith(".service") else inside
        return " runs ".join(filter(None, (self.unit, self.program)))

    def in_the_way(self, cluster: ClusterSpec) -> bool:
        """Whether our etcd would need the unit, the data directory or one of the ports of this foreign etcd."""
        our_ports = {cluster.ports.client, cluster.ports.peer}
        in_our_dirs = any(f"{self.data}/".startswith(f"{path}/") for path in cluster.paths.directories)
        return self.unit == UNIT or (in_our_dirs and not self.elsewhere) or bool(our_ports & self.ports)


def foreign(lines: Sequence[str]) -> tuple[Foreign, ...]:
    """Read the `KEY=value` lines of `scripts/observe/host.sh`, a record for each etcd. The first for a directory counts."""
    by_directory: dict[str, Foreign] = {}
    for record in _records(lines):
        data = next(iter(record.get("data") or record.get("idle") or ()), "")
        if data and data not in by_directory:
            by_directory[data] = _from_record(data, record)
    return tuple(by_directory.values())


def _records(lines: Sequence[str]) -> list[dict[str, list[str]]]:
    records: list[dict[str, list[str]]] = []
    for line in lines:
        key, equals, value = line.partition("=")
        # A record begins with process=PID, or idle=DIRECTORY for a stopped etcd.
        if key in ("process", "idle"):
            records.append({})
        if equals and records:
            records[-1].setdefault(key, []).append(untrusted.clean(value))
    return records


def _from_record(data: str, record: dict[str, list[str]]) -> Foreign:
    first = {key: values[0] for key, values in record.items()}
    ports = frozenset(int(port) for port in record.get("port", ()) if re.fullmatch(r"[0-9]{1,5}", port))
    size_text = first.get("size", "")
    may_listen = first.get("unit") or "process" in record  # it runs, or a unit could start it
    return Foreign(
        data,
        runs="process" in record,
        version=untrusted.matching(untrusted.RELEASE, first.get("version")),
        unit=first.get("unit", ""),
        program=first.get("program", ""),
        contained="contained" in record,
        elsewhere="elsewhere" in record,
        pod="pod" in record,
        size=int(size_text) if re.fullmatch(r"[0-9]{1,18}", size_text) else None,
        ports=ports or (PORTS if may_listen else frozenset()),
    )
