"""Read the canary's report of the newest run, and check that it left nothing behind."""

import json
from typing import Any

from etcdctl_remote.desired.layout import CANARY_KEYS
from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Lab

from . import matrix
from .killing import last_run

DETECTION_DELAY = 0.5
"""Seconds from a stop until the canary's next request notices it, on a busy machine."""


def last_report(lab: Lab) -> dict[str, Any]:
    """Return the canary's entry in the journal of the newest run."""
    (entry,) = (entry for entry in last_run(lab) if entry["event"] == "canary")
    return entry


def assert_cleaned_up(lab: Lab) -> None:
    """Assert that no key or lease of a canary is left, and that all members have the same data."""
    first = lab.nodes[0]
    assert execute(first, f"etcdctl.sh get {CANARY_KEYS} --prefix --keys-only").strip() == ""
    assert not json.loads(execute(first, "etcdctl.sh lease list -w json")).get("leases")
    matrix.assert_same_hash(lab)
