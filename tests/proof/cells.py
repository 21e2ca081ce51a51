"""The proof's sample of the fault matrix: one cell for each task, with every fault in at least one of them."""

from dataclasses import dataclass
from itertools import cycle

from etcdctl_remote import __version__
from tests.cluster.matrix_faults import FAULTS, STEP_FAULTS, Fault
from tests.cluster.matrix_tasks import TASKS

from .samples import shuffled


@dataclass(frozen=True)
class Strike:
    """A fault, and when it comes."""

    fault: Fault
    after_any_step: bool = False
    """Whether it follows a step that the version number chooses. Otherwise it comes as in its column of the matrix."""

    def __str__(self):
        return f"{self.fault}, after a step" if self.after_any_step else str(self.fault)


STRIKES = (
    *(Strike(fault) for fault in FAULTS if not fault.after_each_step),
    *(Strike(fault, after_any_step=True) for fault in STEP_FAULTS),
)


def cells(version=__version__):
    """Return each task with its strike. The tasks keep their order, which needs the fewest changes of etcd's version."""
    strikes = dict(zip(shuffled(TASKS, "tasks", version), cycle(shuffled(STRIKES, "faults", version))))
    return [(task, strikes[task]) for task in TASKS]
