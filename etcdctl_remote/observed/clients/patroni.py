"""Recognise Patroni's clusters by their keys. A *scope* is one PostgreSQL cluster, with all its keys below one prefix.

Source: patroni/dcs/__init__.py, 3.0 to 4.1.
"""

import json
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any, NamedTuple

from ...etcd.api.gateway import MemberApi
from ...values import untrusted
from ..data import keys
from ..data.keys import KeyValue, Selection

CONFIG = b"config"
INITIALIZE = b"initialize"
LEADER = b"leader"
FAILOVER = b"failover"
SYNC = b"sync"
MEMBERS = b"members/"
STATUS = b"status"
LASTING = (CONFIG, INITIALIZE, SYNC, STATUS, b"history", b"failsafe", b"optime/leader")
"""The keys that describe a lasting state. The others have a lease, or are a request to act, as `failover` is."""
NAMES = (*LASTING, LEADER, FAILOVER)
SIGNS = (b"/" + INITIALIZE, b"/" + LEADER)
"""Each scope has a key that ends in one of these."""
KUBERNETES = b"/registry/"
"""Patroni is not looked for below this prefix, which may have millions of keys."""
_DEFAULTS = {"ttl": 30, "loop_wait": 10, "retry_timeout": 10}


@dataclass(frozen=True)
class PatroniScope:
    """The keys of one PostgreSQL cluster."""

    prefix: bytes
    """/NAMESPACE/SCOPE/; with Citus, the group follows."""
    keys: Mapping[bytes, KeyValue]
    """By their names below the prefix."""

    def __str__(self) -> str:
        return f"Patroni at {untrusted.key(self.prefix)}"

    def value(self, name: bytes) -> bytes:
        """Return the value of a key below the prefix; empty if there is no such key."""
        return self.keys[name].value if name in self.keys else b""

    @property
    def config(self) -> dict[str, Any]:
        return document(self.value(CONFIG))

    @property
    def configured(self) -> bool:
        """Whether it has a configuration, which may be empty."""
        return CONFIG in self.keys

    @property
    def members(self) -> dict[bytes, dict[str, Any]]:
        """What each running Patroni says of itself, by its name."""
        names = (name for name in self.keys if name.startswith(MEMBERS))
        reports = {name.removeprefix(MEMBERS): document(self.value(name)) for name in names}
        return {
            name: report for name, report in reports.items() if "conn_url" in report or "api_url" in report
        }

    @property
    def paused(self) -> bool:
        return str(self.config.get("pause")).lower() in ("on", "true", "yes", "1")

    @property
    def primaries(self) -> list[bytes]:
        """The Patroni members that report the role of a leader."""
        roles = ("standby_leader",) if self.config.get("standby_cluster") else ("primary", "master")
        return [name for name, report in self.members.items() if report.get("role") in roles]

    @property
    def has_one_leader(self) -> bool:
        """Whether the holder of the leader key, and no other member, has the role of a leader."""
        return self.primaries == [self.value(LEADER)]

    @property
    def cycle(self) -> int:
        """The seconds within which each Patroni that reaches etcd has reported."""
        return self.seconds("loop_wait") + self.seconds("retry_timeout")

    def seconds(self, setting: str) -> int:
        """Return `ttl`, `loop_wait` or `retry_timeout` from the configuration, or else Patroni's default."""
        try:
            return untrusted.digits(str(self.config.get(setting)), 3600)
        except ValueError:
            return _DEFAULTS[setting]


Scopes = Mapping[bytes, PatroniScope]


class Position(NamedTuple):
    """How far a PostgreSQL server is. What it does not report is 0."""

    timeline: int
    wal: int


def position(report: Mapping[str, Any]) -> Position:
    values = (report.get("timeline"), report.get("xlog_location"))
    return Position(*(value if isinstance(value, int) else 0 for value in values))


def document(value: bytes) -> dict[str, Any]:
    """Read a JSON object; return an empty one if the value is anything else."""
    try:
        parsed = json.loads(value)
    except ValueError, RecursionError:
        return {}
    return parsed if isinstance(parsed, dict) else {}


def is_sign(key: bytes) -> bool:
    """Whether a key suggests that its prefix is a scope."""
    return key.endswith(SIGNS) and not key.startswith(KUBERNETES)


def prefixes(all_keys: Iterable[bytes], names: Iterable[bytes] = (INITIALIZE, LEADER)) -> set[bytes]:
    """Return the prefixes that may be Patroni's, because they have a key with one of these names."""
    ends = [b"/" + name for name in names]
    return {key.removesuffix(end) + b"/" for key in all_keys for end in ends if key.endswith(end)}


def selection(prefix: bytes) -> Selection:
    """Select the keys that Patroni would have below this prefix."""
    return Selection(prefixes=(prefix + MEMBERS,), keys=tuple(prefix + name for name in NAMES))


def scopes(pairs: Iterable[KeyValue]) -> Scopes:
    """Sort keys into scopes. A prefix counts if it has a member, or a configuration and PostgreSQL's system identifier."""
    grouped: dict[bytes, dict[bytes, KeyValue]] = {}
    for pair in pairs:
        prefix = prefix_of(pair.key)
        grouped.setdefault(prefix, {})[pair.key.removeprefix(prefix)] = pair
    candidates = (PatroniScope(prefix, grouped[prefix]) for prefix in sorted(grouped) if prefix)
    return {
        scope.prefix: scope
        for scope in candidates
        if scope.members or (scope.config and scope.value(INITIALIZE).isdigit())
    }


def prefix_of(key: bytes) -> bytes:
    """Return the prefix of the scope that a key would belong to; empty if Patroni has no key of that name."""
    folder = key.rpartition(b"/")[0] + b"/"  # a member's key is PREFIX/members/NAME
    candidates = prefixes([key], NAMES) or prefixes([folder], [MEMBERS])
    return min(candidates, default=b"")  # the shorter: `optime/leader` also ends in `leader`


def read(etcd: MemberApi, among: Iterable[bytes]) -> Scopes:
    """Read the scopes of a running cluster that are among some prefixes. Raises `gateway.ERRORS`."""
    return scopes(pair for prefix in among for pair in keys.read(etcd, selection(prefix)))
