"""Options of the unit's [Service] section: our defaults, and what an operator may change.

Every default can be replaced key by key (`service:` in the inventory); null removes one, a
list repeats the key. `ReadWritePaths`, `UnsetEnvironment` and `Environment` are added to ours,
never replaced: without our values etcd could not write, or would not start. `ExecStartPre` and
`ExecStartPost` are added too: our own lines record that a member has run, and keep it from starting without its data.

The unit has `Restart=on-failure`, without a limit. A removed member exits with 0 and stays down. A crashed one retries
in 5 s.
"""

import re
from collections.abc import Iterator, Mapping

from ...values.quantities import read_size
from ..etcd.settings import Complaint, Value, as_text
from . import sandbox

DEFAULTS: dict[str, tuple[str, ...]] = {
    # Not `always`: a member that was removed from the cluster exits with code 0, and would be
    # restarted every few seconds forever. A crash is a failure, so it does cause a restart.
    "Restart": ("on-failure",),
    "RestartSec": ("5s",),
    # etcd reports that it is ready only with a quorum, so a first start waits for the other nodes. We have our own deadline.
    "TimeoutStartSec": ("infinity",),
    "TimeoutStopSec": ("90s",),
    "LimitNOFILE": ("65536",),  # etcd keeps 150 for itself, every client connection takes one
    "OOMScoreAdjust": ("-900",),  # a killed member costs more than whatever else runs here
    "Nice": ("-10",),
    "IOSchedulingClass": ("best-effort",),  # realtime, which the tool autobase uses, would starve the host
    "IOSchedulingPriority": ("2",),
    "UMask": ("0077",),
    "CapabilityBoundingSet": ("",),  # etcd needs none
    "LockPersonality": ("true",),
    "NoNewPrivileges": ("true",),
    "PrivateDevices": ("true",),
    "PrivateTmp": ("true",),
    "ProtectClock": ("true",),
    "ProtectControlGroups": ("true",),
    "ProtectHome": ("true",),
    "ProtectHostname": ("true",),
    "ProtectKernelLogs": ("true",),
    "ProtectKernelModules": ("true",),
    "ProtectKernelTunables": ("true",),
    "ProtectSystem": ("strict",),  # the data and WAL directories are opened by ReadWritePaths
    "RestrictAddressFamilies": ("AF_INET AF_INET6 AF_NETLINK AF_UNIX",),  # netlink: Go lists interfaces
    "RestrictNamespaces": ("true",),
    "RestrictRealtime": ("true",),
    "RestrictSUIDSGID": ("true",),
    "SystemCallArchitectures": ("native",),
    "SystemCallFilter": ("@system-service",),
}

LINES = tuple(f"{key}={line}" for key, lines in DEFAULTS.items() for line in lines)
"""The defaults as lines of the unit. An old systemd may not know all of them."""

PROXIES = ("HTTP_PROXY", "HTTPS_PROXY", "ALL_PROXY", "NO_PROXY")
"""The unit unsets these variables, or peer traffic would go through a proxy (Go's ProxyFromEnvironment)."""
UNSET = tuple(sorted(name for proxy in PROXIES for name in (proxy, proxy.lower())))

OWNED: dict[str, str] = {  # the options that an inventory must not set, each with advice
    "ExecStart": "use `paths.bin`, `version` and `settings` instead",
    "Type": "remove it: etcd notifies systemd when it is ready (Type=notify)",
    "NotifyAccess": "remove it",
    "User": "use the top-level `user` instead",
    "Group": "use the top-level `user` instead: the group has the same name",
    "DynamicUser": "use the top-level `user` instead",
    "EnvironmentFile": "use `settings` instead: etcd refuses a setting that is both a flag and a variable",
    "ExecReload": "remove it: SIGHUP kills etcd, and etcd reloads certificates by itself",
    "WatchdogSec": "remove it: etcd sends no watchdog pings and would be killed",
    "RootDirectory": "remove it",
    "RootImage": "remove it",
}
_UNIT = (
    "After Before BindsTo Conflicts Description Documentation PartOf Requires RequiresMountsFor Upholds "
    "StartLimitAction StartLimitBurst StartLimitIntervalSec Wants"
)
UNIT = frozenset(_UNIT.split())  # options that belong in the section [Unit]


def resolve(options: Mapping[str, Value]) -> dict[str, tuple[str, ...]]:
    """Merge the operator's options over the defaults; every value as lines of text."""
    merged: dict[str, tuple[str, ...]] = dict(DEFAULTS)
    for key, value in options.items():
        merged.pop(key, None)
        if value is not None:
            merged[key] = tuple(_size_in_bytes(key, line) for line in _lines(value))
    return dict(sorted(merged.items()))


def _size_in_bytes(key: str, line: str) -> str:
    """Write a size such as `8GiB` in bytes: systemd knows only units of one capital letter."""
    has_long_unit = key.startswith(("Memory", "Limit")) and re.search("[KMGTkmgt](i?[Bb]|i)$", line)
    return str(read_size(line) or line) if has_long_unit else line


def why_hidden(path: str, options: Mapping[str, object], *, writes: bool = False) -> str:
    """Say why etcd could not see a directory, or could not write to it; empty if it can."""
    restriction = sandbox.restriction(path, resolve(options), writes=writes)
    if restriction is None:
        return ""
    advice = f"{restriction}; choose another directory"
    if restriction.option == "PrivateTmp":
        return f"{advice}, because systemd-tmpfiles deletes unused files there"
    return f"{advice}, or change {restriction.option} under `service`"


def check(options: Mapping[str, Value]) -> list[Complaint]:
    return [complaint for key, value in options.items() for complaint in _check(key, value)]


def _check(key: str, value: Value) -> Iterator[Complaint]:
    if key in OWNED:
        yield Complaint(key, f"`{key}` is managed by etcdctl-remote; {OWNED[key]}")
    elif key in UNIT or key.startswith(("Assert", "Condition")):
        text = f"`{key}` belongs in [Unit], not [Service]; put it in a drop-in in etcd.service.d"
        yield Complaint(key, text)
    elif not re.fullmatch(r"[A-Z][A-Za-z0-9]*", key):
        yield Complaint(key, f"`{key}` is not a systemd option; expected a name such as LimitNOFILE")
    items = value if isinstance(value, list) else [value]
    if any(isinstance(item, Mapping | list) for item in items):
        yield Complaint(
            key, f"`{key}` is a map or a nested list; expected text, a number, or a list of those"
        )
    for line in _lines(value):
        if any(ord(char) < 32 or ord(char) == 127 for char in line):
            yield Complaint(key, f"`{key}` has a control character; expected one line, or a list for several")
        trailing_backslashes = len(line) - len(line.rstrip("\\"))
        if trailing_backslashes % 2:
            text = f"`{key}` ends in a backslash, so systemd would append the next line; remove or double it"
            yield Complaint(key, text)
        if key == "Environment" and re.search(r"""(^|[\s"'])ETCD(CTL_REMOTE)?_""", line):  # ETCD_…, or ours
            yield Complaint(key, "ETCD_… variables conflict with flags; put the setting under `settings`")


def _lines(value: Value) -> tuple[str, ...]:
    if value is None:
        return ()
    return tuple(as_text(item) for item in value) if isinstance(value, list | tuple) else (as_text(value),)
