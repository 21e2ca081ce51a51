"""Limits of a unit that leave etcd too little memory, or too few files or threads. Pure."""

import re
import shlex
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace

from ...desired.layout import Layout
from ...values.basis import UNCONFIRMED, Basis
from ...values.finding import Finding, Trait
from ...values.fix import Fix, by_hand, on_host, run
from ..state import HostState
from .next_start import Limit
from .remedies import OURS, wording_on


@dataclass(frozen=True)
class Need:
    """How much of a resource etcd needs to start."""

    resource: str
    least: int
    """With less, no etcd starts."""
    usual: int
    """With less, it may or may not start."""
    error: str
    """The pattern of what is logged when the limit is reached."""


_THREADS = Need("threads", 5, 5, "new OS thread|pthread_create|Resource temporarily unavailable")
NEEDS = {
    "MemoryMax": Need("memory", 12 << 20, 32 << 20, "OOM|oom-kill|out of memory"),
    "LimitNOFILE": Need("open files", 151, 151, "too many open files|file descriptor limit"),
    "LimitNPROC": _THREADS,
    "TasksMax": _THREADS,
}
"""The need for each limit of the unit. An empty etcd takes 30 to 60 MiB, much of it its program, and reserves 150 files."""


def low_limits(host: HostState) -> Iterator[Finding]:
    """Find the limits with which the next start would fail, or may fail."""
    for name, need in NEEDS.items():
        limit = host.next_start.limits.get(name)
        if limit and limit.size < need.least and not _has_started_with(host, limit):
            yield _too_low(host, name, limit)
        elif limit and limit.size < need.usual and not _has_started_with(host, limit):
            yield replace(_too_low(host, name, limit), basis=Basis.INFERRED, details=(UNCONFIRMED,))


def reached_limit(host: HostState, limits: Mapping[str, Limit], logged: str) -> Finding | None:
    """Find the limit at which a start has failed: a low one, or one whose error is `logged`."""
    for name, limit in limits.items():
        if limit.size < NEEDS[name].usual or re.search(NEEDS[name].error, logged):
            return replace(_too_low(host, name, limit), basis=Basis.SEEN)
    return None


def _has_started_with(host: HostState, limit: Limit) -> bool:
    """Whether the member serves, and has started after the limit was set. With swap, even a low limit may be enough."""
    if not host.health.ok or host.unit.needs_reload or limit.changed is None or host.unit.age is None:
        return False
    return limit.changed + 1 <= host.clock - host.unit.age  # the file's time is cut to whole seconds


def _too_low(host: HostState, name: str, limit: Limit) -> Finding:
    problem = f"{limit.file} sets {limit.setting}, and etcd needs more {NEEDS[name].resource}"
    finding = Finding(
        "needs-repair", problem, by_hand(f"raise or remove {name} there"), basis=Basis.CERTAIN, topic=name
    )
    if wording_on(host) is not OURS:
        return finding
    if limit.file != Layout.UNIT:
        return replace(
            finding, fix=by_hand("raise the limit in that file").or_else(advise_disabling(host, limit.file))
        )
    fix = by_hand("raise or remove that limit under `service` in the inventory").then(run("deploy"))
    return replace(finding, fix=fix, traits=Trait.MENDED_BY_DEPLOY)


def advise_disabling(host: HostState, drop_in: str) -> Fix:
    """Only advise it: we never edit the operator's drop-ins ourselves."""
    file = shlex.quote(drop_in)
    return on_host(host.node, f"sudo mv {file} {file}.off").remark("to disable it").then(run("deploy"))
