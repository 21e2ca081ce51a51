"""Steps that give a new member its data before it first starts, in a cluster that another tool has installed.

Without data, that tool's unit or pod might start the member as a new cluster.
"""

from dataclasses import dataclass

from .... import scripts
from ....errors import CommandFailed
from ....plan.step import Progress
from ....plan.steps.data import ASIDE
from ....plan.steps.restore import PREPARED, SwapData
from ....remote.host import Command, Host

CATCH_UP = 3600.0
"""Seconds for a learner to receive a whole database: 8 GB over a slow link."""
STALL_SECONDS = 300
"""Seconds without growth of a learner's files before the step fails. They do not grow while it loads the database."""


@dataclass(frozen=True)
class ReceiveData:
    """Run a learner that has never started in a temporary etcd, until it has the cluster's data."""

    host: str
    user: str
    data: str
    words: tuple[str, ...]
    """etcd, and the flags that say who the member is and how it reaches its peers."""

    disturbs = None  # runs a learner, beside the data

    def __str__(self) -> str:
        return f"run a temporary etcd as the learner, until it has the data in {self.data}/{PREPARED}"

    def run(self, host: Host, progress: Progress) -> None:
        values = (self.data, self.user, str(STALL_SECONDS), *self.words)
        try:
            host.run(Command(scripts.load("attach/join"), values, str(self), timeout=CATCH_UP))
        except CommandFailed as error:
            raise error.with_hint("its old data is unchanged. Fix that, then run the task again") from error


@dataclass(frozen=True)
class UseReceivedData(SwapData):
    """Move the member's old data aside, and put the data from `ReceiveData` in its place."""

    disturbs = None  # checks that no etcd has the data open

    def __str__(self) -> str:
        data = self.places.data
        return f"move {data}/member aside to {data}/{ASIDE}.{self.places.old_data_stamp}, and put the new data in its place"
