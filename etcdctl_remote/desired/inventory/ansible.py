"""Recognise an Ansible inventory, in INI or YAML, and spell the `init` command for its etcd hosts."""

from __future__ import annotations

import itertools
import re
import shlex
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from ...errors import UsageError
from . import init, words

_SECTION = re.compile(r"\[([\w.-]+)(?::(vars|children))?\]\s*([#;].*)?")
_RANGE = re.compile(r"\[([0-9]{1,3}):([0-9]{1,3})\]|\[([a-z]):([a-z])\]")
_HOST = re.compile(r"[\w.:\[\]-]+")
_MOST = 5000
"""Hosts that one pattern may stand for."""

Variables = dict[str, Any]


@dataclass
class Group:
    """A group of an Ansible inventory."""

    hosts: dict[str, Variables] = field(default_factory=dict)
    variables: Variables = field(default_factory=dict)
    children: list[str] = field(default_factory=list)


def refuse(text: str, data: object, path: Path) -> None:
    """Raise UsageError with the way to convert it, if this text, which YAML read as `data`, is Ansible's."""
    groups: dict[str, Group] = {}
    _read_yaml(_map(data), groups)
    if not any(group.hosts for group in groups.values()):
        groups = _read_ini(text)
    if hosts := _etcd_hosts(groups):
        raise UsageError(
            f"{path}: this is an Ansible inventory; etcdctl-remote needs one of its own", _advice(hosts)
        )


def _read_yaml(data: dict[str, Any], groups: dict[str, Group]) -> None:
    for name, body in data.items():
        group = groups.setdefault(name, Group())
        hosts, variables, children = (_map(_map(body).get(key)) for key in ("hosts", "vars", "children"))
        for pattern, own in hosts.items():
            _add(group, pattern, _map(own))
        group.variables |= variables
        group.children += children
        _read_yaml(children, groups)


def _map(value: object) -> dict[str, Any]:
    return value if isinstance(value, dict) else {}


def _read_ini(text: str) -> dict[str, Group]:
    """Read the groups; none if a line is not Ansible's."""
    group = Group()
    kind = None
    groups = {"ungrouped": group}
    for line in (line for line in map(str.strip, text.splitlines()) if line[:1] not in "#;"):
        if section := _SECTION.fullmatch(line):
            group = groups.setdefault(section[1], Group())
            kind = section[2]
        elif kind == "vars":
            key, _, value = line.partition("=")
            group.variables[key.strip()] = value.split(" #")[0].strip(" \t'\"")
        elif kind == "children":
            group.children.append(line.split()[0])
        else:
            try:
                pattern, *pairs = shlex.split(line, comments=True)
                own = dict(pair.split("=", 1) for pair in pairs)
            except ValueError:
                return {}
            if not _HOST.fullmatch(pattern) or pattern.endswith(":"):
                return {}
            _add(group, pattern, own)
    dotted = all("." in host and words.HOST_NAME.fullmatch(host) for host in group.hosts)
    return groups if len(groups) > 1 or "ansible_" in text or dotted else {}


def _add(group: Group, pattern: str, own: Variables) -> None:
    """Add the hosts of a pattern such as `etcd[1:3].example.org:2222`."""
    if port := re.fullmatch(r"((?:[^:]|\[.*\])+):([0-9]+)", pattern[:300]):
        pattern = port[1]
        own = {"ansible_port": port[2], **own}
    for host in itertools.islice(_expanded(pattern[:300]), _MOST):
        group.hosts.setdefault(host, {}).update(own)


def _expanded(pattern: str) -> Iterator[str]:
    span = _RANGE.search(pattern)
    if span is None:
        yield pattern
        return
    if span[1]:
        parts = [str(n).zfill(len(span[1])) for n in range(int(span[1]), int(span[2]) + 1)]
    else:
        parts = list(map(chr, range(ord(span[3]), ord(span[4]) + 1)))
    for part in parts:
        yield from _expanded(pattern[: span.start()] + part + pattern[span.end() :])


def _etcd_hosts(groups: dict[str, Group]) -> dict[str, Variables]:
    """Return the hosts of the group `etcd`, or else of groups with that word, or else all, with their variables."""
    inside = {name: _members(groups, name) for name in groups}
    inside["all"] = [host for group in groups.values() for host in group.hosts]
    chosen = inside.get("etcd") or [
        host for name in groups if "etcd" in name.lower() for host in inside[name]
    ]
    # A group's variables override those of the groups that contain it, and a host's own override all.
    order = sorted(groups, key=lambda name: (name != "all", -len(inside[name]), -len(groups[name].children)))
    found: dict[str, Variables] = {}
    for host in list(dict.fromkeys(chosen or inside["all"]))[:51]:
        layers = [groups[name].variables for name in order if host in inside[name]]
        layers += [group.hosts.get(host, {}) for group in groups.values()]
        found[host] = {
            key.replace("ansible_ssh_", "ansible_"): str(value)
            for layer in layers
            for key, value in layer.items()
            if value is not None and "{{" not in str(value)
        }
    return found


def _members(groups: dict[str, Group], name: str) -> list[str]:
    names = [name]
    for each in names:
        names += [child for child in groups[each].children if child in groups and child not in names]
    return [host for each in names for host in groups[each].hosts]


def _advice(hosts: dict[str, Variables]) -> str:
    """Spell the command. Its file and its cluster's name are not yet used in this folder."""
    choices = (
        (f"etcd-{n}", f"etcd-{n}.yaml") if n > 1 else ("etcd", "inventory.yaml") for n in itertools.count(1)
    )
    cluster, file = next(
        pair for pair in choices if not (Path(pair[1]).exists() or Path("certs", pair[0]).exists())
    )
    flags = _flags(hosts)
    try:
        init.new_inventory(
            cluster, flags["node"], login=init.SshFlags("".join(flags["user"]), ssh=flags["ssh"])
        )
    except UsageError:
        flags = {"node": ["n1=10.0.0.11"]}
    given = shlex.join(
        word for flag, values in flags.items() for value in values for word in (f"--{flag}", value)
    )
    command = f"`init --cluster {cluster} {given} --inventory {file}`"
    if len(flags) == 1:
        return f"write one with a --node for each etcd host, for example {command}"
    jump = any(re.search("Proxy|-J", own.get("ansible_common_args", "")) for own in hosts.values())
    return f"write it with {command}" + ("; then set your jump host as `ssh.jump` in it" if jump else "")


def _flags(hosts: dict[str, Variables]) -> dict[str, list[str]]:
    """Return the values of the flags of `init`. `ip` and `etcd_member_name` are Kubespray's variables."""
    flags: dict[str, list[str]] = {"node": [], "ssh": []}
    for flag, key in (("user", "ansible_user"), ("key", "ansible_private_key_file")):
        values = {own.get(key, "") for own in hosts.values()}
        flags[flag] = list(values - {""}) if len(values) == 1 else []
    for number, (host, own) in enumerate(hosts.items(), 1):
        name = own.get("etcd_member_name") or (host if words.is_host_name(host) else f"n{number}")
        dialled = own.get("ansible_host", host)
        port = own.get("ansible_port", "22")
        address = own.get("ip", dialled)
        user = "" if flags["user"] else own.get("ansible_user", "")
        flags["node"].append(f"{name}={address}")
        if user or port != "22" or dialled != address:
            where = f"[{dialled}]" if ":" in dialled else dialled
            flags["ssh"].append(f"{name}={user and f'{user}@'}{where}{'' if port == '22' else f':{port}'}")
    return flags
