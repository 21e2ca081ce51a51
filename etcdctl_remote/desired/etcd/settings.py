"""The etcd flags that the operator may set, checked against the inventory's version.

etcd rejects an unknown flag with exit code 2, but by then the node has been changed. So flags are checked
here first, against a table extracted from the sources of every version.

A setting may have the name that any version uses: an old flag, a new flag or a feature gate.
It is translated when it is read, so the same inventory works before and after an upgrade.
"""

import math
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from functools import cache

from ...values.quantities import read_duration, read_size
from ..inventory.model import ClusterSpec, Version
from ..inventory.suggest import did_you_mean
from . import versions
from .owned import OWNED

GATES = "feature-gates"
Value = object
"""What YAML gives for a setting: text, number, true/false, null, a list, or a map of gates."""
GATES_ON_BY_DEFAULT = frozenset({"TxnModeWriteWithSharedBuffer"})
SKIP_SAN = ("peer-skip-client-san-verification", "experimental-peer-skip-client-san-verification")
"""The names of the flag with which a member accepts peers from any source address."""


@dataclass(frozen=True)
class Flag:
    """One of etcd's flags, as `flags.json` describes it."""

    name: str
    kind: str  # its value's type: a key of `KINDS`, or another such as `text`, `list` or `gates`
    first_patches: Mapping[str, int]  # by minor version, the first patch that has the flag: {"3.4": 10}
    becomes: str | None = None  # the flag that replaces it in later versions
    gate: str | None = None  # the feature gate that replaces it in later versions
    choices: tuple[str, ...] = ()

    def known_to(self, version: Version) -> bool:
        return (
            version.minor_version in self.first_patches
            and version.patch >= self.first_patches[version.minor_version]
        )


@dataclass(frozen=True)
class Complaint:
    """Something wrong with one setting; a warning does not stop anything."""

    flag: str
    text: str
    warning: bool = False


@cache
def flags() -> dict[str, Flag]:
    """Return the table of all flags of all known minor versions."""
    table = {}
    for name, entry in versions.table()["flags"].items():
        table[name] = Flag(
            name,
            kind=entry["kind"],
            first_patches=entry["lines"],  # a "line" is a minor version
            becomes=entry.get("becomes"),
            gate=entry.get("gate"),
            choices=tuple(entry.get("choices", ())),
        )
    return table


def gates(version: Version) -> tuple[str, ...]:
    """List the feature gates of this release; none before 3.6."""
    return tuple(versions.table()["gates"].get(version.minor_version, ()))


@cache
def flag_names(version: Version) -> tuple[str, ...]:
    return tuple(sorted(name for name, flag in flags().items() if flag.known_to(version)))


def defaults(version: Version) -> dict[str, str]:
    settings = {
        "logger": "zap",  # 3.4 still defaults to capnslog, which is unstructured
        "log-outputs": "stderr",  # the journal gets it; journald itself would drop on pressure
        "pre-vote": "true",  # 3.4 defaults to false: a returning member would disturb the leader
        "auto-compaction-mode": "periodic",  # explicit, so that the next line means hours
        # etcd does not compact by default, so history would eventually fill the quota.
        # Kubernetes compacts every 5 minutes by itself, and loses nothing by this.
        "auto-compaction-retention": "1h",
        "tls-min-version": "TLS1.2",  # etcd's default today, pinned in case that changes
        "experimental-initial-corrupt-check": "true",  # a diverged member refuses to start
        "experimental-compact-hash-check-enabled": "true",  # cheap: one hash a compaction
    }
    # 3.6 also has the last two as feature gates, and 3.7 only as feature gates. Both use the gates,
    # so that an upgrade from 3.6 to 3.7 changes no flag.
    if gates(version):
        settings = {name: value for name, value in settings.items() if not flags()[name].gate}
        settings[GATES] = "CompactHashCheck=true,InitialCorruptCheck=true"
    return {name: value for name, value in settings.items() if flags()[name].known_to(version)}


def resolve(version: Version, *layers: Mapping[str, Value]) -> dict[str, str]:
    """Return one node's flags as text: the layers of settings (cluster, node) merged over our defaults. Later layers win.

    null resets a setting to etcd's own default. Feature gates are merged gate by gate. An
    old spelling in a later layer replaces the new one of an earlier layer, and the reverse:
    etcd refuses to start when it sees both.
    """
    merged = defaults(version)
    gate_states = split_gates(merged.pop(GATES, ""))
    for layer in layers:
        for name, value in translate(layer, version).items():
            if name == GATES:
                gate_states = {} if value is None else gate_states | split_gates(value)
                continue
            for alias in _aliases(name):  # its other spellings: flags, or a gate
                merged.pop(alias, None)
                gate_states.pop(alias, None)
            merged.pop(name, None)
            if value is not None:
                merged[name] = _convert_units(name, as_text(value))
    if gate_states:
        merged[GATES] = ",".join(f"{gate}={state}" for gate, state in sorted(gate_states.items()))
    return dict(sorted(merged.items()))


def at_release(cluster: ClusterSpec, version: Version) -> ClusterSpec:
    """Return the cluster as it would be with another release, without settings that this release lacks."""
    known_flags = flag_names(version)
    nodes = []
    for node in cluster.nodes:
        merged = resolve(version, *node.written_settings)
        supported = {name: value for name, value in merged.items() if name in known_flags}
        nodes.append(replace(node, settings=supported))
    return replace(cluster, version=version, nodes=tuple(nodes))


def translate(written: Mapping[str, Value], version: Version) -> dict[str, Value]:
    """Rename settings for a version: a flag to its newer or older flag or to its gate, and a gate to its flag.

    A setting that the version lacks under every name stays unchanged.
    """
    settings: dict[str, Value] = {}
    as_gates: dict[str, str] = {}
    for name, value in written.items():
        flag = flags().get(name)
        if flag is None or flag.known_to(version):
            settings[name] = value
        elif name == GATES:  # this version has no feature gates, so each becomes its old flag
            states = split_gates(value or "")
            settings |= {_flag_of_gate(gate, version) or gate: state for gate, state in states.items()}
        elif flag.gate and flag.gate in gates(version):
            # A gate cannot be null, so etcd's default state is used instead.
            as_gates[flag.gate] = as_text(flag.gate in GATES_ON_BY_DEFAULT if value is None else value)
        else:
            settings[_equivalent_flag(flag, version) or name] = value
    if as_gates:
        settings[GATES] = split_gates(settings.get(GATES) or "") | as_gates
    return settings


def _equivalent_flag(flag: Flag, version: Version) -> str | None:
    """Name the newer or older flag that a version has instead, if it accepts the same values."""
    candidates = [flags()[flag.becomes]] if flag.becomes else _former_flags(flag.name)
    compatible = (other for other in candidates if (other.kind, other.choices) == (flag.kind, flag.choices))
    return next((other.name for other in compatible if other.known_to(version)), None)


def _flag_of_gate(gate: str, version: Version) -> str | None:
    return next(
        (flag.name for flag in flags().values() if flag.gate == gate and flag.known_to(version)), None
    )


def _is_available(flag: Flag, version: Version) -> bool:
    """Whether a release has this setting under any name; feature gates are checked one by one."""
    as_gate = flag.name == GATES or flag.gate in gates(version)
    return flag.known_to(version) or as_gate or _equivalent_flag(flag, version) is not None


def check(settings: Mapping[str, Value], version: Version) -> list[Complaint]:
    complaints: list[Complaint] = []
    for name, value in settings.items():
        complaints += _check(name, value, version)
    for name in settings:
        for alias in _duplicate_spellings(name, settings):
            text = f"`{name}` and `{alias}` are the same setting; expected only one of them"
            complaints.append(Complaint(name, text))
    return complaints


def as_text(value: Value) -> str:
    """Spell a YAML value as etcd reads it on the command line."""
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, list | tuple):
        return ",".join(as_text(item) for item in value)
    if isinstance(value, Mapping):
        return ",".join(f"{key}={as_text(item)}" for key, item in sorted(value.items()))
    return str(value)


def split_gates(value: Value) -> dict[str, str]:
    """Read `A=true,B=false`, or a map, into gate and state."""
    pairs = (part.partition("=") for part in as_text(value).split(",") if part.strip())
    return {gate.strip(): state.strip() for gate, _, state in pairs}


DURATION = re.compile(  # as Go reads it: 0, 500ms, 1h30m
    r"0|[+-]?(\d+(\.\d*)?|\.\d+)(ns|us|µs|ms|s|m|h)((\d+(\.\d*)?|\.\d+)(ns|us|µs|ms|s|m|h))*"
)
KINDS: dict[str, tuple[re.Pattern[str], str]] = {  # by kind: the pattern, and its description
    "bool": (re.compile("true|false"), "true or false"),
    "uint": (re.compile(r"\d{1,20}"), "a whole number, 0 or more"),
    "int": (re.compile(r"-?\d{1,19}"), "a whole number"),
    "duration": (DURATION, "a duration such as 500ms, 5m or 1h30m"),
    "retention": (
        re.compile(rf"[0-9]{{0,18}}|(?!-)(?:{DURATION.pattern})"),
        "a whole number of hours (of revisions in mode revision), or a duration such as 30m",
    ),
}
COUNTED_IN = {
    "auth-token-ttl": "seconds",
    "election-timeout": "milliseconds",
    "heartbeat-interval": "milliseconds",
    **{f"proxy-{name}-timeout": "milliseconds" for name in ("dial", "read", "write")},
    **dict.fromkeys(("proxy-failure-wait", "proxy-refresh-interval"), "milliseconds"),
}
"""The durations that etcd takes as a plain number, and their units."""
TOKEN = re.compile(r"simple|jwt(,(pub-key|priv-key|sign-method|ttl)=[^,]+)+")
"""Valid values of `auth-token`. etcd checks it only at the end of its start, after it has joined."""


def _check(name: str, value: Value, version: Version) -> Iterator[Complaint]:
    flag = flags().get(name)
    if name in OWNED:
        yield Complaint(name, f"`{name}` is managed by etcdctl-remote; {OWNED[name]}")
    elif flag is None:
        settable = [other for other in flag_names(version) if other not in OWNED]
        hint = did_you_mean(name, settable, otherwise="a flag from etcd --help")
        yield Complaint(name, f"unknown etcd setting `{name}`; {hint}")
    elif not _is_available(flag, version):
        yield Complaint(name, _why_absent(flag, version))
    elif value is not None:
        yield from _check_value(flag, value, version)


def _check_value(flag: Flag, value: Value, version: Version) -> Iterator[Complaint]:
    if flag.kind == "gates":
        yield from _check_gates(value, version)
        return
    nested = isinstance(value, list) and any(isinstance(item, list | Mapping) for item in value)
    if isinstance(value, Mapping) or nested or (isinstance(value, list) and flag.kind != "list"):
        yield Complaint(flag.name, f"`{flag.name}` takes one value; expected text or a number")
        return
    text = _convert_units(flag.name, as_text(value))
    pattern, expected = KINDS.get(flag.kind, (re.compile(r"[^\x00-\x1f\x7f]*"), "one line of text"))
    if not pattern.fullmatch(text):
        yield Complaint(flag.name, f"`{flag.name}` is {text!r}; expected {expected}{_unit_hint(flag.name)}")
    elif flag.choices and text and text not in flag.choices:
        yield Complaint(flag.name, f"`{flag.name}` is {text!r}; expected {' or '.join(flag.choices)}")
    elif flag.name == "auth-token" and not TOKEN.fullmatch(text):
        expected = "simple, or jwt,pub-key=FILE,priv-key=FILE,sign-method=METHOD"
        yield Complaint(flag.name, f"`auth-token` is {text!r}; expected {expected}")
    elif flag.name == "logger" and text == "capnslog" and version.minor_version != "3.4":
        yield Complaint(flag.name, "capnslog was removed in 3.5; expected zap")
    elif flag.name == "quota-backend-bytes" and re.search("[KMG]B$", as_text(value), re.I):
        warning = f"{value} is {text} bytes; for binary units, as in etcd's manual, write GiB or MiB"
        yield Complaint(flag.name, warning, warning=True)


def _convert_units(name: str, text: str) -> str:
    """Convert a value with a unit to what etcd reads: `2s` to 2000 (for `election-timeout`), `8GiB` to bytes."""
    count = None
    if name in COUNTED_IN:
        count = read_duration(text, COUNTED_IN[name])
    elif name.endswith("-bytes"):
        count = read_size(text)
    elif name.endswith("-megabytes") and (size := read_size(text)) is not None:
        count = math.ceil(size / 2**20)
    elif name in flags() and flags()[name].kind in ("duration", "retention") and not DURATION.fullmatch(text):
        for unit in ("h", "m", "s", "ms", "us"):  # take the largest unit that gives a whole number
            number = read_duration(text, unit)
            if number is not None:
                return f"{number}{unit}"
    return text if count is None else str(count)


def _unit_hint(name: str) -> str:
    """Say what a plain number counts, and that a unit is allowed."""
    if name in COUNTED_IN:
        return f" (in {COUNTED_IN[name]}), or a duration of whole {COUNTED_IN[name]} such as 2s"
    return ", or a size such as 512MiB or 8GiB" if name.endswith("bytes") else ""


def _check_gates(value: Value, version: Version) -> Iterator[Complaint]:
    # A version without feature gates accepts those that `translate` can turn into one of its flags.
    known_gates = gates(version) or [
        flag.gate for flag in flags().values() if flag.gate and flag.known_to(version)
    ]
    for gate, state in split_gates(value).items():
        if gate not in known_gates:
            hint = did_you_mean(gate, known_gates, f"one of {', '.join(known_gates)}")
            yield Complaint(GATES, f"etcd {version.minor_version} has no feature gate `{gate}`; {hint}")
        elif state not in ("true", "false"):
            yield Complaint(GATES, f"feature gate `{gate}` is {state!r}; expected true or false")


def _why_absent(flag: Flag, version: Version) -> str:
    """Say why this version does not have the flag: it was removed earlier, or added later."""
    minors = [minor for minor in versions.minor_versions() if minor in flag.first_patches]
    if version.minor_version in flag.first_patches:
        first_patch = flag.first_patches[version.minor_version]
        return f"`{flag.name}` needs etcd {version.minor_version}.{first_patch} or newer, not {version}"
    if earlier := [minor for minor in minors if Version.parse(f"{minor}.0") < version]:
        instead = f"use `{flag.becomes}` instead" if flag.becomes else "remove it"
        return f"`{flag.name}` was removed in etcd {versions.next_minor(earlier[-1])}; {instead}"
    return f"`{flag.name}` was added in etcd {minors[0]}, and {version} does not have it; remove it"


def _former_flags(name: str) -> list[Flag]:
    return [flag for flag in flags().values() if flag.becomes == name]


def _aliases(name: str) -> list[str]:
    """List the other spellings of one setting: the old or the new flag, the feature gate."""
    flag = flags().get(name)
    newer_names = [word for word in (flag.becomes, flag.gate) if word] if flag else []
    return newer_names + [other.name for other in _former_flags(name)]


def _duplicate_spellings(name: str, settings: Mapping[str, Value]) -> list[str]:
    """List the newer spellings of `name` that the same layer also sets."""
    flag = flags().get(name)
    if flag is None or settings[name] is None:
        return []
    duplicates = [flag.becomes] if flag.becomes and settings.get(flag.becomes) is not None else []
    if flag.gate and flag.gate in split_gates(settings.get(GATES) or ""):
        duplicates.append(f"{GATES}: {flag.gate}")
    return duplicates
