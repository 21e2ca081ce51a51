"""Read the configuration of another installation's etcd as etcd does: flags, environment, config file. Pure.

The result has etcd's flag names, and values as they would stand on a command line. All input is untrusted: it is only
parsed, and whatever cannot be read raises ValueError.
"""

import posixpath
import re
from collections.abc import Iterator, Mapping, Sequence
from itertools import dropwhile

import yaml

from ....desired.etcd import settings
from ....desired.inventory.model import Version
from ....values import untrusted

Flags = Mapping[str, str]

_TLS_SECTIONS = {"client-transport-security": "", "peer-transport-security": "peer-"}
"""The sections of a config file, and the prefix that their keys have as flags."""
_TLS_KEYS = (
    "cert-file",
    "key-file",
    "client-cert-file",
    "client-key-file",
    "client-cert-auth",
    "trusted-ca-file",
    "auto-tls",
)
_FLAG_OF_KEY = {  # the flag for each key of those sections that has another name than its flag
    "allowed-hostname": "client-cert-allowed-hostname",
    "peer-allowed-hostname": "peer-cert-allowed-hostname",
    "peer-allowed-cn": "peer-cert-allowed-cn",
}
_NOT_IN_FILES = (
    "client-crl-file",
    "peer-crl-file",
    "peer-skip-client-san-verification",
    "experimental-snapshot-catchup-entries",
    "raft-read-timeout",
    "raft-write-timeout",
    "socket-reuse-address",
    "socket-reuse-port",
)
"""Flags for which a config file has no key of the same name."""
_BOOLEANS = {**dict.fromkeys(("1", "t", "true"), "true"), **dict.fromkeys(("0", "f", "false"), "false")}


def from_process(words: Sequence[str], environment: Sequence[str], *, strict: bool = True) -> dict[str, str]:
    """Read the arguments after the program's name, and `NAME=value` entries. A flag wins over a variable.

    Unless `strict`, an unknown flag is skipped: it may be the reason why a member does not start.
    """
    pairs = (entry.partition("=") for entry in environment if entry.startswith("ETCD_"))
    unprefixed = ((name.removeprefix("ETCD_"), value) for name, _, value in pairs if name.isupper())
    variables = {name.lower().replace("_", "-"): value for name, value in unprefixed}  # DATA_DIR is data-dir
    known_variables = {name: value for name, value in variables.items() if name in settings.flags()}
    return _normalize(known_variables | dict(_parse_flags(list(words), strict=strict)))


def from_command(command: Sequence[str], environment: Sequence[str]) -> dict[str, str]:
    """Read the command of a container, which may begin with the program or with `sh -c`."""
    if "-c" in command[:-1]:
        script = command[command.index("-c") + 1].replace("\\\n", " ")
        call = re.search(r"(?:^|[\s/])etcd +(-[^;&|\n]*)", script)  # etcd's flags in that script
        command = re.sub("[\"']", "", call[1]).split() if call else ()
    words = list(dropwhile(lambda word: not word.startswith("-") or word == "--", command))
    return from_process(words, environment, strict=False)


def deciding_differences(running: Flags, declared: Flags) -> tuple[str, ...]:
    """Name the flags that differ and decide which data a member starts with."""
    deciding = ("data-dir", "wal-dir", "config-file", "force-new-cluster")
    return tuple(flag for flag in deciding if running.get(flag, "false") != declared.get(flag, "false"))


def changed_urls(running: Flags, declared: Flags) -> dict[str, str]:
    """Return the URLs that a unit declares, and that its running etcd does not have, by flag."""
    flags = ("listen-client-urls", "advertise-client-urls", "listen-peer-urls")
    changed = {flag: declared.get(flag, "") for flag in flags if declared.get(flag) != running.get(flag)}
    return {flag: urls for flag, urls in changed.items() if all(map(untrusted.url, urls.split(",")))}


def _parse_flags(words: list[str], *, strict: bool) -> Iterator[tuple[str, str]]:
    """Parse like Go's package `flag`: one dash or two, the value after `=` or as the next word. Stop at a non-flag."""
    while words and words[0].startswith("-") and words[0] not in ("-", "--"):
        name, equals, value = words.pop(0).removeprefix("-").removeprefix("-").partition("=")
        flag = settings.flags().get(name)
        if strict and not flag:
            raise ValueError(f"its flag --{untrusted.line(name, 60)} is unknown")
        if not equals and flag and flag.kind == "bool":  # a boolean flag never takes the next word
            value = "true"
        elif not equals and words and (flag or not words[0].startswith("-")):  # a guess if it is unknown
            value = words.pop(0)
        if flag:
            yield name, value


def from_file(text: str) -> dict[str, str]:
    """Read a config file. With one, etcd ignores all flags and variables, and it ignores keys that it does not know."""
    try:
        data = yaml.safe_load(text)
    except yaml.YAMLError, RecursionError, ValueError, OverflowError:
        raise ValueError("its config file is not valid YAML") from None
    if not isinstance(data, dict):
        raise ValueError("its config file is not a map of settings")
    tls_flags = {prefix + key for prefix in _TLS_SECTIONS.values() for key in _TLS_KEYS}
    tls_flags.update(_FLAG_OF_KEY.values())  # a file sets these only inside its TLS sections
    values = {key: value for key, value in data.items() if key in settings.flags() and key not in tls_flags}
    for section, prefix in _TLS_SECTIONS.items():
        if not isinstance(data.get(section), dict):
            continue
        for key, value in data[section].items():
            name = _FLAG_OF_KEY.get(f"{prefix}{key}", f"{prefix}{key}")
            if name in tls_flags:
                values[name] = value
    return _normalize({name: _as_text(name, value) for name, value in values.items() if value is not None})


def key_in_file(flag: str) -> str:
    """Return the key that sets a flag in a config file: `peer-transport-security.cert-file` for `peer-cert-file`."""
    name = next((key for key, its_flag in _FLAG_OF_KEY.items() if its_flag == flag), flag)
    key = name.removeprefix("peer-")
    if name not in _FLAG_OF_KEY and key not in _TLS_KEYS:
        return flag
    side = "peer" if name.startswith("peer-") else "client"
    return f"{side}-transport-security.{key}"


def ignored_settings(flags: Flags, version: Version, *, in_file: bool) -> Iterator[str]:
    """Name the settings that this etcd ignores. Copied into our unit as flags, they would take effect, or make etcd exit."""
    for name in sorted(flags):
        if not settings.flags()[name].known_to(version) or (in_file and name in _NOT_IN_FILES):
            yield name
    for port, prefix in (("client", ""), ("peer", "peer-")):
        needed = "https://" in flags.get(f"listen-{port}-urls", "") and f"{prefix}cert-file" not in flags
        if flags.get(f"{prefix}auto-tls") == "true" and not needed:  # a certificate file wins over it
            yield f"{prefix}auto-tls"


def absolute(flags: Flags, cwd: str) -> dict[str, str]:
    """Resolve paths as the process did, and name the data directory even if it is etcd's default."""
    values = {"name": "default", **flags}
    values.setdefault("data-dir", f"{values['name']}.etcd")
    paths = [name for name in values if name.endswith(("-file", "-dir"))]
    return values | {name: posixpath.normpath(posixpath.join(cwd, values[name])) for name in paths}


def _as_text(name: str, value: object) -> str:
    """Convert a config file's value to a flag's. In the file, a duration that is a plain number means nanoseconds."""
    items = value if isinstance(value, list) else [value]
    if not all(isinstance(item, str | int | float) for item in items):
        raise ValueError(f"`{name}` in its config file is not a plain value")
    unit = "ns" if type(value) is int and settings.flags()[name].kind == "duration" else ""
    return settings.as_text(value) + unit


def _normalize(values: Flags) -> dict[str, str]:
    """Drop empty values, which mean etcd's default, and spell booleans one way."""
    if unprintable := [name for name, value in values.items() if not value.isprintable()]:
        raise ValueError(f"its setting `{unprintable[0]}` has a control character")
    return {
        name: _BOOLEANS.get(value.lower(), value) if settings.flags()[name].kind == "bool" else value
        for name, value in values.items()
        if value
    }
