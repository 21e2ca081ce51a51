"""How full a member's database is. etcd's quota counts the whole file, including its free pages."""

import re
from dataclasses import replace

from ...desired.inventory.model import NodeSpec
from ...values.fix import Fix, by_hand, run
from ..diagnosis.remedies import OURS, wording_on
from ..member import metrics
from ..state import HostState

FLAG = "quota-backend-bytes"

NEARLY_FULL_SHARE = 0.8
"""Share of the quota from which the database counts as nearly full; etcd's own alert is at
95 %, which leaves too little time to defragment."""

DEFAULT_QUOTA = 2 * 1024**3
"""Bytes; etcd's `DefaultQuotaBytes`, for a setting of 0 or none."""

MAX_WRITE_BYTES = 3 << 19  # 1.5 MiB
"""Bytes of the largest write that etcd accepts by default (`max-request-bytes`)."""


def parse_quota(setting: str) -> int | None:
    """Return the quota in bytes that a setting means; None for no limit or no number."""
    if not re.fullmatch(r"[0-9]{1,19}", setting):
        return None
    return int(setting) or DEFAULT_QUOTA


def running_quota(node: NodeSpec, host: HostState) -> int | None:
    """Return the quota that a member runs with; where its command line is not seen, the inventory's."""
    return parse_quota((host.unit.settings or node.settings).get(FLAG, "0"))


def with_reported_quota(host: HostState, page: str) -> HostState:
    """Replace the quota in a member's flags by the one that its metrics report. `page` is the text of /metrics."""
    in_force = int(metrics.total(page, "etcd_server_quota_backend_bytes"))
    if not in_force:
        return host
    other_flags = (flag for flag in host.unit.flags or () if flag.partition("=")[0] != f"--{FLAG}")
    return replace(host, unit=replace(host.unit, flags=(*other_flags, f"--{FLAG}={in_force}")))


def advise_raising(host: HostState) -> Fix:
    wording = wording_on(host)
    if wording is OURS or host.installed is None:
        return by_hand(f"raise `settings.{FLAG}`").also(run("deploy"))
    return by_hand(f"raise `{FLAG}` in {host.installed.quota_source}").also(wording.restart())


def used_share(node: NodeSpec, host: HostState) -> float:
    """Return the share of its quota that a member's database file takes; 0 if there is no limit."""
    limit = running_quota(node, host)
    return host.endpoint.db_size / limit if host.endpoint and limit else 0.0


def is_full(node: NodeSpec, host: HostState) -> bool:
    """Whether the next write may raise the alarm. etcd checks the size of the file plus that of the write."""
    limit = running_quota(node, host)
    if limit is None or host.endpoint is None:
        return False
    return host.endpoint.db_size + MAX_WRITE_BYTES >= limit


def is_filled_by_free_pages(node: NodeSpec, host: HostState) -> bool:
    """Whether a database is nearly full, and would not be without its free pages."""
    limit = running_quota(node, host)
    in_use = host.endpoint.db_in_use if host.endpoint else 0
    if limit is None:
        return False
    return used_share(node, host) >= NEARLY_FULL_SHARE and in_use < NEARLY_FULL_SHARE * limit
