"""Directories in memory. They speed up tests, because a certificate store syncs every file that it writes."""

import os
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from etcdctl_remote.local import disk

MEMORY = Path("/dev/shm")


@contextmanager
def in_memory(otherwise: Path) -> Iterator[Path]:
    """Yield an empty directory in memory, or `otherwise` if this machine has no such file system."""
    if os.access(MEMORY, os.W_OK | os.X_OK):
        with tempfile.TemporaryDirectory(dir=MEMORY) as folder, pytest.MonkeyPatch.context() as patch:
            # Threads gain nothing for files in memory.
            patch.setattr(disk, "in_parallel", lambda work, items, workers: list(map(work, items)))
            yield Path(folder)
    else:
        yield otherwise
