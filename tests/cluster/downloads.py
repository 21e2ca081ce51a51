"""Programs that this machine fetches for tests. They are kept between runs."""

import subprocess
import tempfile
from pathlib import Path

import pytest

from etcdctl_remote.features.lab import releases
from etcdctl_remote.features.lab.machine import debian_mirror
from etcdctl_remote.local.disk import one_at_a_time
from tests.lab import archives


def cached_folder(name, fetch):
    """Return the folder of this name. If it is missing, `fetch` gets a temporary folder and returns what to keep of it.

    Several nodes and workers may ask at once; one fetches, and the others wait.
    """
    folder = releases.cache() / name
    if not folder.exists():
        with one_at_a_time(folder.parent), tempfile.TemporaryDirectory(dir=folder.parent) as work:
            if not folder.exists():
                fetch(Path(work)).rename(folder)
    return folder


def apt_get(suite, work, *words):
    """Run apt-get for a Debian suite, with all its state in `work/apt`. Return the folder that has the packages."""
    if (mirror := debian_mirror()) is None:
        pytest.skip("this machine has no Debian package source")
    apt = archives._private_apt(mirror, suite, work / "apt")
    packages = work / "apt/cache/archives"
    for arguments in (("update",), words):
        subprocess.run([*apt, *arguments], cwd=packages, check=True, capture_output=True)
    return packages
