"""Recognise an example inventory that was never filled in, before one of its hosts is dialled."""

from __future__ import annotations

import re

from .model import ClusterSpec

RESERVED = re.compile(r"(?i)(?:.*\.)?example\.?")
"""Names that are kept for examples (RFC 2606): no host has one, but in training labs below example.com."""


def example_host(cluster: ClusterSpec) -> str:
    """Return the first host that SSH would dial and only examples have; empty if there is none."""
    hops = (re.sub(r"^.*@|:\d+$", "", hop) for node in cluster.nodes for hop in node.ssh.jump)
    dialled = (*hops, *(node.host for node in cluster.nodes))
    return next((host for host in dialled if RESERVED.fullmatch(host)), "")
