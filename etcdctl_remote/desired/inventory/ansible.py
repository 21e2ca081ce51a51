"""Recognise an Ansible inventory, in INI or YAML, and suggest the command that converts its etcd hosts."""

import itertools
import re
import shlex
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from ...errors import UsageError
from ...local import presence
from . import init, value_checks

_SECTION = re.compile(r"\[(?P<group>[\w.-]+)(?::(?P<kind>vars|children))?\]\s*([#;].*)?")
_RANGE = re.compile(r"\[([0-9]{1,3}):([0-9]{1,3})\]|\[([a-z]):([a-z])\]")  # [01:03] or [a:c]
_HOST = re.compile(r"[\w.:\[\]-]+")
_MAX_HOSTS_PER_PATTERN = 5000
_MAX_PATTERN_LENGTH = 300

Variables = dict[str, Any]


@dataclass
class Group:
    hosts: dict[str, Variables] = field(default_factory=dict)
    variables: Variables = field(default_factory=dict)
    children: list[str] = field(default_factory=list)


def refuse(text: str, data: object, path: Path, task: str = "", name: str = "") -> None:
    """If the file is an Ansible inventory, raise a UsageError that says how to convert it. `data` is `text` read as YAML.

    `task` is `init`, `attach` or `adopt` if the operator has typed that, and `name` the cluster's name if it was given.
    """
    groups: dict[str, Group] = {}
    _read_yaml(_as_map(data), groups)
    if not any(group.hosts for group in groups.values()):
        groups = _read_ini(text)
    if hosts := _etcd_hosts(groups):
        message = f"{path}: this is an Ansible inventory; etcdctl-remote needs one of its own"
        raise UsageError(message, _advice(hosts, task, name))


def _read_yaml(data: dict[str, Any], groups: dict[str, Group]) -> None:
    for name, body in data.items():
        group = groups.setdefault(name, Group())
        sections = _as_map(body)
        hosts = _as_map(sections.get("hosts"))
        variables = _as_map(sections.get("vars"))
        children = _as_map(sections.get("children"))
        for pattern, host_variables in hosts.items():
            _add_hosts(group, pattern, _as_map(host_variables))
        group.variables |= variables
        group.children += children
        _read_yaml(children, groups)


def _as_map(value: object) -> dict[str, Any]:
    return value if isinstance(value, dict) else {}


def _read_ini(text: str) -> dict[str, Group]:
    """Read the groups; none if a line is not Ansible's."""
    group = Group()
    kind = None  # of the current section: "vars", "children", or None for hosts
    groups = {"ungrouped": group}
    for line in map(str.strip, text.splitlines()):
        if not line or line.startswith(("#", ";")):
            continue
        if section := _SECTION.fullmatch(line):
            group = groups.setdefault(section["group"], Group())
            kind = section["kind"]
        elif kind == "vars":
            key, _, value = line.partition("=")
            group.variables[key.strip()] = value.split(" #")[0].strip(" \t'\"")
        elif kind == "children":
            group.children.append(line.split()[0])
        else:
            try:
                pattern, *pairs = shlex.split(line, comments=True)
                host_variables = dict(pair.split("=", 1) for pair in pairs)
            except ValueError:
                return {}
            if not _HOST.fullmatch(pattern) or pattern.endswith(":"):
                return {}
            _add_hosts(group, pattern, host_variables)
    # A file without any section could be any list of words. Accept it only with Ansible's variables, or only DNS names.
    dotted = all("." in host and value_checks.HOST_NAME.fullmatch(host) for host in group.hosts)
    return groups if len(groups) > 1 or "ansible_" in text or dotted else {}


def _add_hosts(group: Group, pattern: str, host_variables: Variables) -> None:
    """Add the hosts of a pattern such as `etcd[1:3].example.org:2222`. A colon outside brackets begins the port."""
    if match := re.fullmatch(r"(?P<hosts>(?:[^:]|\[.*\])+):(?P<port>[0-9]+)", pattern[:_MAX_PATTERN_LENGTH]):
        pattern = match["hosts"]
        host_variables = {"ansible_port": match["port"], **host_variables}
    for host in itertools.islice(_expand_ranges(pattern[:_MAX_PATTERN_LENGTH]), _MAX_HOSTS_PER_PATTERN):
        group.hosts.setdefault(host, {}).update(host_variables)


def _expand_ranges(pattern: str) -> Iterator[str]:
    span = _RANGE.search(pattern)
    if span is None:
        yield pattern
        return
    first_number, last_number, first_letter, last_letter = span.groups()
    if first_number:
        numbers = range(int(first_number), int(last_number) + 1)
        parts = [str(number).zfill(len(first_number)) for number in numbers]
    else:
        parts = [chr(code) for code in range(ord(first_letter), ord(last_letter) + 1)]
    for part in parts:
        yield from _expand_ranges(pattern[: span.start()] + part + pattern[span.end() :])


def _etcd_hosts(groups: dict[str, Group]) -> dict[str, Variables]:
    """Return the hosts of the group `etcd`, or else of groups with that word, or else all, with their variables."""
    hosts_by_group = {name: _hosts_in_group(groups, name) for name in groups}
    hosts_by_group["all"] = [host for group in groups.values() for host in group.hosts]
    etcd_hosts = hosts_by_group.get("etcd") or [
        host for name in groups if "etcd" in name.lower() for host in hosts_by_group[name]
    ]
    # Later variables win. A group overrides those that contain it, so: `all`, then the groups from large to small.
    order = sorted(
        groups, key=lambda name: (name != "all", -len(hosts_by_group[name]), -len(groups[name].children))
    )
    variables_by_host: dict[str, Variables] = {}
    distinct_hosts = list(dict.fromkeys(etcd_hosts or hosts_by_group["all"]))
    for host in distinct_hosts[:51]:  # one more than an inventory may have
        layers = [groups[name].variables for name in order if host in hosts_by_group[name]]
        layers += [group.hosts.get(host, {}) for group in groups.values()]
        variables_by_host[host] = {
            key.replace("ansible_ssh_", "ansible_"): str(value)
            for layer in layers
            for key, value in layer.items()
            # Only Ansible can fill in a Jinja template.
            if value is not None and "{{" not in str(value)
        }
    return variables_by_host


def _hosts_in_group(groups: dict[str, Group], name: str) -> list[str]:
    """List the hosts of a group and of all groups below it."""
    names = [name]
    for group_name in names:  # the list grows while it is read
        names += [child for child in groups[group_name].children if child in groups and child not in names]
    return [host for group_name in names for host in groups[group_name].hosts]


def _unused_names() -> tuple[str, str]:
    """Return a cluster name and a file name that this folder does not use yet."""
    cluster = "etcd"
    file = "inventory.yaml"
    number = 1
    while presence.exists(Path(file)) or presence.exists(Path("certs", cluster)):
        number += 1
        cluster = f"etcd-{number}"
        file = f"{cluster}.yaml"
    return cluster, file


def _advice(hosts: dict[str, Variables], task: str, name: str) -> str:
    """Name the command that writes an inventory for these hosts. Without a `task`, name both `attach` and `init`."""
    unused_name, file = _unused_names()
    cluster = name if value_checks.NAME.fullmatch(name) else unused_name
    flags = _init_flags(hosts)
    login = init.SshFlags(user="".join(flags["user"]), ssh=flags["ssh"])  # a list of one user, or of none
    try:
        init.new_inventory(cluster, flags["node"], login=login)
    except UsageError:  # the hosts would not give a valid inventory, so show an example
        flags = {"node": ["n1=10.0.0.11"]}

    def command(task: str) -> str:
        task_flags = flags if task == "init" else _as_host_flags(flags)
        pairs = (shlex.join((f"--{flag}", value)) for flag, values in task_flags.items() for value in values)
        return f"`{task} --cluster {cluster} {' '.join(pairs)} --inventory {file}`"

    commands = (
        command(task) if task else f"{command('attach')} if they have a cluster, or else {command('init')}"
    )
    if len(flags) == 1:  # only the example node from above
        return f"write one that names each etcd host, for example with {commands}"
    has_jump_host = any(
        re.search("Proxy|-J", host_variables.get("ansible_common_args", ""))
        for host_variables in hosts.values()
    )
    jump = ". Your jump host must be in your OpenSSH configuration, or in `ssh.jump`" if has_jump_host else ""
    return f"write it for the etcd hosts with {commands}{jump}"


def _as_host_flags(flags: dict[str, list[str]]) -> dict[str, list[str]]:
    """Turn the flags of `init` into those of `attach` and `adopt`, which name the hosts as SSH reaches them."""
    targets = dict(value.split("=", 1) for value in (*flags["node"], *flags.get("ssh", ())))  # `--ssh` wins
    return {"user": flags.get("user", []), "key": flags.get("key", []), "host": list(targets.values())}


def _init_flags(hosts: dict[str, Variables]) -> dict[str, list[str]]:
    """Return the values of each flag of `init`. `ip` and `etcd_member_name` are Kubespray's variables."""
    flags: dict[str, list[str]] = {"node": [], "ssh": []}
    for flag, key in (("user", "ansible_user"), ("key", "ansible_private_key_file")):
        values = {host_variables.get(key, "") for host_variables in hosts.values()}
        flags[flag] = list(values - {""}) if len(values) == 1 else []  # only if all hosts agree
    for number, (host, host_variables) in enumerate(hosts.items(), 1):
        default_name = host if value_checks.is_host_name(host) else f"n{number}"
        name = host_variables.get("etcd_member_name") or default_name
        ssh_host = host_variables.get("ansible_host", host)
        port = host_variables.get("ansible_port", "22")
        address = host_variables.get("ip", ssh_host)
        user = "" if flags["user"] else host_variables.get("ansible_user", "")
        flags["node"].append(f"{name}={address}")
        if user or port != "22" or ssh_host != address:
            target = f"[{ssh_host}]" if ":" in ssh_host else ssh_host
            if user:
                target = f"{user}@{target}"
            if port != "22":
                target = f"{target}:{port}"
            flags["ssh"].append(f"{name}={target}")
    return flags
