"""One cluster for many cells of the fault matrix, where a cell is one task under one fault."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager

from etcdctl_remote.features.lab.model import Lab, Shape

from . import drive
from .matrix_faults import clean_up
from .matrix_tasks import VERSION, list_only_base


class SharedCluster:
    """Each cell leaves the cluster healthy and converged. After a failed cell it is deployed again."""

    def __init__(self, make: Callable[[Shape, str], Lab]) -> None:
        self.make = make
        self.lab: Lab | None = None

    @contextmanager
    def use(self) -> Iterator[Lab]:
        lab = self.lab or self._deploy()
        self.lab = None
        try:
            yield lab
        except BaseException:
            clean_up(lab)
            raise
        self.lab = lab

    def _deploy(self) -> Lab:
        lab = self.make(Shape(nodes=4), VERSION)
        list_only_base(lab)  # n1 to n3; n4 is a spare host
        drive.shorten_connect_timeout(lab)
        drive.deploy(lab)
        return lab
