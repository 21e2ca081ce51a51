"""A first inventory from a few flags, and the JSON Schema for editors."""

import json
import re
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

import yaml

from ... import errors
from ..etcd import settings, versions
from ..etcd.owned import OWNED
from . import schema, value_checks
from .ssh_target import SshTarget

TEXT = """\
# Your hosts, for `deploy`. `help every-key` shows all other keys.
cluster: {cluster}  # cannot be changed later
version: "{version}"{remark}
nodes:  # each member's name, and its host's address
{nodes}
{ssh}\
backup:
  schedule: 6h  # the hosts take a backup this often
"""
DEFAULT_VERSION = "# the default ({}) is only for a new cluster"
"""Marks a version that nobody chose. It has the number, so an edit of the value ends it. It is in the file, and not in
the journal, because a CI job gets only the file."""
NO_USER = """\
# ssh:  # needed only if `ssh ADDRESS` does not log in
#   user: ops  # root, or a user with sudo
"""
EXAMPLE_CLUSTER = "prod"
EXAMPLE = (
    "for example: `init --cluster demo --node n1=10.0.0.11`; --version defaults to the newest known version"
)
SCHEMA = "http://json-schema.org/draft-07/schema#"


@dataclass(frozen=True)
class SshFlags:
    user: str = ""
    key: str = ""
    ssh: Sequence[str] = ()
    """`NAME=[USER@]HOST[:PORT]` for each node that SSH does not reach at its address."""
    known_hosts: str = ""


def new_inventory(
    cluster: str,
    nodes: Sequence[str],
    version: str | None = None,
    login: SshFlags = SshFlags(),
) -> str:
    """Return the text of an inventory for nodes given as `name=address`; UsageError lists every mistake.

    Without nodes it is an example to edit, like the `inventory.yaml` of a checkout.
    """
    if not nodes:
        cluster = cluster or EXAMPLE_CLUSTER
        nodes = [f"{name}={address}" for name, address in value_checks.EXAMPLE_NODES.items()]
    mistakes: list[str] = []
    release = version or str(versions.newest())
    _check_flag(versions.parse_known, release, "--version", mistakes)
    pairs = [_parse_node(node, mistakes) for node in nodes]
    if cluster:
        _check_flag(value_checks.check_name, cluster, "--cluster", mistakes)
    else:
        mistakes.append("--cluster is missing; name the cluster with --cluster NAME")
    if login.user:
        _check_flag(value_checks.check_login, login.user, "--user", mistakes)
    lines = _node_lines(pairs, login.ssh, mistakes)
    mistakes += _conflicts(pairs)
    if mistakes:
        raise errors.UsageError("\n".join(mistakes), EXAMPLE)
    ssh_keys = {"user": login.user, "key": login.key, "known_hosts": login.known_hosts}
    ssh = "".join(f"  {key}: {quote_yaml(text)}\n" for key, text in ssh_keys.items() if text)
    return TEXT.format(
        cluster=quote_yaml(cluster),
        version=release.removeprefix("v"),
        remark="" if version else f"  {DEFAULT_VERSION.format(release)}",
        ssh=f"ssh:\n{ssh}" if ssh else NO_USER,
        nodes="\n".join(lines),
    )


def _conflicts(pairs: Sequence[tuple[str, str]]) -> list[str]:
    """List repeated names and addresses, and loopback addresses in a cluster of several nodes."""
    mistakes: list[str] = []
    names = [name.casefold() for name, _ in pairs]
    addresses = [address for _, address in pairs]
    for kind, values in (("name", names), ("address", addresses)):
        duplicates = sorted({value for value in values if values.count(value) > 1})
        mistakes += [f"--node: {kind} {value} is given twice" for value in duplicates]
    if len(pairs) > 1:
        # Loading the inventory would refuse these too, but with advice that is meant for a running cluster.
        mistakes += [
            f"--node {name}={address}: {value_checks.why_no_loopback(address)}"
            for name, address in pairs
            if value_checks.is_loopback(address)
        ]
    return mistakes


def _node_lines(pairs: Sequence[tuple[str, str]], ssh: Sequence[str], mistakes: list[str]) -> list[str]:
    """Write a line for each node: its address, or a map if --ssh names it."""
    values = {name: quote_yaml(address) for name, address in pairs}
    for flag_value in ssh:
        name, _, text = flag_value.partition("=")
        if name not in values or not text:
            mistakes.append(
                f"--ssh {flag_value}: expected NAME=[USER@]HOST[:PORT], with the NAME of a --node"
            )
            continue
        try:
            target = SshTarget.parse(text)
        except ValueError as error:
            mistakes.append(f"--ssh {flag_value}: {error}")
            continue
        values[name] = _node_map(dict(pairs)[name], target)
    return [f"  {quote_yaml(name)}: {value}" for name, value in values.items()]


def _node_map(address: str, target: SshTarget) -> str:
    ssh_keys = []
    if target.user:
        ssh_keys.append(f"user: {quote_yaml(target.user)}")
    if target.port:
        ssh_keys.append(f"port: {target.port}")
    keys = [f"address: {quote_yaml(address)}"]
    if target.host != address:
        keys.append(f"host: {quote_yaml(target.host)}")
    if ssh_keys:
        keys.append("ssh: {" + ", ".join(ssh_keys) + "}")
    return "{" + ", ".join(keys) + "}"


def json_schema() -> dict[str, Any]:
    """Describe the inventory for editors (`# yaml-language-server: $schema=…`)."""
    generated = schema.Inventory.model_json_schema()
    flags = {"enum": sorted(set(settings.flags()) - set(OWNED))}
    for holder in (generated, generated["$defs"]["Node"]):  # both levels have `settings`
        holder["properties"]["settings"]["propertyNames"] = flags
    return {"$schema": SCHEMA, **generated}


def _parse_node(text: str, mistakes: list[str]) -> tuple[str, str]:
    name, equals, address = text.partition("=")
    if not equals:
        mistakes.append(f"--node {text}: expected NAME=ADDRESS")
        return text, text
    where = f"--node {text}"
    name = _check_flag(value_checks.check_name, name.strip(), where, mistakes)
    address = _check_flag(value_checks.check_advertised, address.strip().strip("[]"), where, mistakes)
    return name, address


def _check_flag(check: Any, text: str, where: str, mistakes: list[str]) -> str:
    """Return the value as `check` normalises it. A wrong value is added to `mistakes`, and returned as given."""
    try:
        return str(check(text))
    except ValueError as error:
        mistakes.append(f"{where}: {error}")
        return text


def quote_yaml(text: str) -> str:
    """Quote a word that YAML 1.1 might read as a number, a boolean or a time."""
    cannot_be_number = text[:1].isalpha() or text.count(".") > 1  # two dots, as in an IPv4 address
    is_word = cannot_be_number and re.fullmatch(r"\w[\w./-]*", text)
    stays_text = is_word and isinstance(yaml.safe_load(text), str)  # unlike `yes` or `null`
    return text if stays_text else json.dumps(text, ensure_ascii=False)
