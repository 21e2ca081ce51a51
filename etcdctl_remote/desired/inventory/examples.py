"""Recognise an example inventory that was never filled in, before SSH connects to its hosts."""

from __future__ import annotations

import re

from .model import ClusterSpec
from .ssh_target import SshTarget

RESERVED = re.compile(r"(?i)(?:.*\.)?example\.?")
"""`example` and names that end in `.example` (RFC 2606). Not those below example.com: training labs really use them."""


def example_host(cluster: ClusterSpec) -> str:
    """Return the first jump host (without user and port) or SSH host whose name is reserved for examples; else empty."""
    hops = (SshTarget.parse(hop).host for node in cluster.nodes for hop in node.ssh.jump)
    hosts = (*hops, *(node.host for node in cluster.nodes))
    return next((host for host in hosts if RESERVED.fullmatch(host)), "")
