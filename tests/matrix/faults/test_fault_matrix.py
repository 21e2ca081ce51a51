"""The fault matrix: every task that disturbs, under every fault, on one lab."""

import json
from collections.abc import Callable
from pathlib import Path

import pytest

from etcdctl_remote.features.lab.model import Lab, Shape
from tests.cluster import matrix
from tests.cluster.matrix_cluster import SharedCluster
from tests.cluster.matrix_faults import Fault
from tests.cluster.matrix_tasks import VERSION, Task
from tests.lab.fixture_types import Release

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]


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
    try:
        with shared_cluster.use() as lab:
            run = matrix.run_with_fault_after_each_step if fault.after_each_step else matrix.run_cell
            outcome = run(lab, task, fault, tmp_path).text
    finally:
        record_property(matrix.CELL, json.dumps([task.name, fault.name, outcome]))
