"""What the canary of the newest run told, and what it left."""

from __future__ import annotations

import json
from typing import Any

from etcdctl_remote.engine.rollout.canary import PREFIX
from etcdctl_remote.lab.hosts import execute
from etcdctl_remote.lab.model import Lab

from . import matrix
from .killing import last_run

SEES = 0.5
"""Seconds between a stop and when the canary's next question finds it, on a busy machine."""


def last_report(lab: Lab) -> dict[str, Any]:
    """Return what stands in the journal."""
    (entry,) = (entry for entry in last_run(lab) if entry["event"] == "canary")
    return entry


def assert_cleaned_up(lab: Lab) -> None:
    """No key and no lease of a canary, and every member holds the same."""
    first = lab.nodes[0]
    assert execute(first, f"etcdctl.sh get {PREFIX} --prefix --keys-only").strip() == ""
    assert not json.loads(execute(first, "etcdctl.sh lease list -w json")).get("leases")
    matrix.same(lab)
