"""Recognise an example inventory that was never filled in, before one of its hosts is dialled."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping

from . import yamltree

RESERVED = re.compile(r"(?i)(?:.*\.)?example\.?")
"""Names that are kept for examples (RFC 2606): no host has one, but in training labs below example.com."""


def example_host(text: str) -> str:
    """Return the first host in an inventory's text that SSH would dial and only examples have; empty if there is none."""
    data = yamltree.parse(text).data
    return next((host for host in _dialled(data) if RESERVED.fullmatch(host)), "")


def _dialled(data: object) -> Iterator[str]:
    if not isinstance(data, Mapping):
        return
    nodes = data.get("nodes")
    parts = [data, *(nodes.values() if isinstance(nodes, Mapping) else ())]
    for part in parts:
        if not isinstance(part, Mapping):
            continue
        host, ssh = part.get("host"), part.get("ssh")
        if isinstance(host, str):
            yield host
        hops = ssh.get("jump") if isinstance(ssh, Mapping) else None
        for hop in [hops] if isinstance(hops, str) else hops if isinstance(hops, list) else ():
            yield from (re.sub(r"^.*@|:\d+$", "", each.strip()) for each in str(hop).split(","))
