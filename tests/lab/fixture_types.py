"""The default etcd release of tests, and the types of the fixtures that give releases and labs."""

from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Protocol, TypedDict, Unpack

from etcdctl_remote.features.lab import nodes as labs
from tests.lab import archives

NEWEST = archives.FOR_TESTS[0]
UPGRADE = archives.FOR_TESTS[:2]
MATRIX_ONLY = archives.FOR_TESTS[2:]
"""`make test` uses only the newest, and `make check` the two that an upgrade needs."""
MIXED = "debian12,debian13"
"""The systems of the clusters in `make check` and `make lives`."""
Release = Callable[[str], Path]


class LabOptions(TypedDict, total=False):
    """The optional settings of a lab."""

    os: str
    jump: bool
    disks: Mapping[str, int]
    """Separate file systems: their size in megabytes, by mount point."""


class LabFactory(Protocol):
    """Returns a fresh lab. Its containers are created once for each test run, and reset between tests."""

    def __call__(
        self, nodes: int = 3, *, version: str = NEWEST, **options: Unpack[LabOptions]
    ) -> labs.Lab: ...
