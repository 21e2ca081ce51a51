"""Recognise an example inventory that was never filled in, before SSH connects to its hosts."""

from __future__ import annotations

import re

from .model import ClusterSpec

RESERVED = re.compile(r"(?i)(?:.*\.)?example\.?")
"""Names reserved for examples (RFC 2606). Names below example.com are left out: training labs use them."""


def example_host(cluster: ClusterSpec) -> str:
    """Return the first SSH host or jump host with a name reserved for examples; empty if there is none."""
    hops = (re.sub(r"^.*@|:\d+$", "", hop) for node in cluster.nodes for hop in node.ssh.jump)
    hosts = (*hops, *(node.host for node in cluster.nodes))
    return next((host for host in hosts if RESERVED.fullmatch(host)), "")
