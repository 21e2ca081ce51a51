import pytest

from tests.cluster import matrix
from tests.cluster.killing import KILLED
from tests.cluster.matrix_cluster import SharedCluster
from tests.cluster.matrix_faults import KILLED_TOOL, NO_FAULT

from .cells import cells
from .samples import one_of

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]


@pytest.fixture(scope="module")
def shared_cluster(lab_for_module):
    return SharedCluster(lab_for_module)


@pytest.mark.parametrize(("task", "strike"), cells(), ids=str)
def test_a_task_under_a_fault_completes_or_stops_safely(shared_cluster, task, strike, tmp_path):
    with shared_cluster.use() as lab:
        point = None
        if strike.after_any_step:
            steps = matrix.run_cell(lab, task, NO_FAULT, tmp_path).steps
            # The next run may have fewer steps, because it may have no leader to move.
            point = one_of(range(max(1, steps - 2)), task.name)
        verdict = matrix.run_cell(lab, task, strike.fault, tmp_path, point)
        assert (verdict.code == KILLED) == (strike.fault is KILLED_TOOL)
