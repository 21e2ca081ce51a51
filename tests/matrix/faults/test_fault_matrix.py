"""The fault matrix: every task that disturbs, under every fault, on one lab."""

import json
from collections.abc import Callable
from pathlib import Path

import pytest

from etcdctl_remote.features.lab.model import Lab, Shape
from tests.cluster import drive, matrix
from tests.cluster.matrix_faults import Fault, clean_up
from tests.cluster.matrix_tasks import VERSION, Task, list_only_base
from tests.lab.fixture_types import Release

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]


class SharedCluster:
    """One cluster for all cells, where a cell is one task under one fault.

    Each cell leaves the cluster healthy and converged. After a failed cell it is deployed again.
    """

    def __init__(self, make: Callable[[Shape, str], Lab]) -> None:
        self.make = make
        self.lab: Lab | None = None

    def ready(self) -> Lab:
        """Return the cluster, and deploy it first if needed."""
        if self.lab is None:
            lab = self.make(Shape(nodes=4), VERSION)
            list_only_base(lab)  # n1 to n3; n4 is a spare host
            drive.shorten_connect_timeout(lab)
            drive.deploy(lab)
            self.lab = lab
        return self.lab

    def discard(self, lab: Lab) -> None:
        """Discard the cluster, so that the next cell gets a fresh one."""
        clean_up(lab)
        self.lab = None


@pytest.fixture(scope="module")
def shared_cluster(lab_for_module: Callable[[Shape, str], Lab]) -> SharedCluster:
    return SharedCluster(lab_for_module)


# The table's text for a task that has neither completed nor stopped safely.
FAILED = "**neither**: see the run"


# tests/conftest.py runs this test for each `cell` of `matrix.CELLS`. The outcomes become a table of tasks and faults.
@pytest.mark.timeout(4 * 3600)
def test_task_under_a_fault_completes_or_stops_safely(
    shared_cluster: SharedCluster,
    cell: tuple[Task, Fault],
    release: Release,
    record_property: Callable[[str, object], None],
    tmp_path: Path,
) -> None:
    release(VERSION)  # skips the test if that release cannot be had
    task, fault = cell
    outcome = FAILED  # stays if the cell raises
    lab = shared_cluster.ready()
    try:
        if fault.after_each_step:
            outcome = matrix.run_with_fault_after_each_step(lab, task, fault, tmp_path).text
        else:
            outcome = matrix.run_cell(lab, task, fault, tmp_path).text
    finally:
        if outcome == FAILED:
            shared_cluster.discard(lab)
        record_property(matrix.CELL, json.dumps([task.name, fault.name, outcome]))
