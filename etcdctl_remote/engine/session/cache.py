"""The folders on this computer that all clusters share."""

import os
from contextlib import AbstractContextManager
from pathlib import Path

from ...local.spool import spool


def cache_dir() -> Path:
    """Return the folder on this laptop where releases are kept between runs."""
    return Path(os.environ.get("XDG_CACHE_HOME") or "~/.cache").expanduser() / "etcdctl-remote" / "releases"


def spool_dir() -> Path:
    """Return the folder for snapshots that are being worked on: `spool`, beside the folder of releases."""
    return cache_dir().with_name("spool")


def work_folder() -> AbstractContextManager[Path]:
    """Create a private folder for snapshots, which is deleted after the block."""
    return spool(spool_dir())
