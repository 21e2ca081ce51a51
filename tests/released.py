"""The released commits, each installed in an environment of its own with the dependencies that it locked."""

import hashlib
import re
import subprocess
import sys
import sysconfig
from dataclasses import dataclass
from pathlib import Path

import pytest

COMMITS = {
    "0.1.0": "09ad2a7",
    "0.2.0": "e6c6d6b",
    "0.3.0": "35d937c",
    "0.4.0": "0059769",
    "0.5.0": "2e40f9e",
    "0.6.0": "f1cff14",
    "0.7.0": "9f6b3a3",
    "0.8.0": "d067ccf",
}
"""The commit of each released version, oldest first."""
*_, LAST = COMMITS
"""The last release. Only this one runs on nodes. The earlier ones are tested from what they stored."""
FIRST_ON_OUR_PYTHON = "0.7.0"
"""The libraries that earlier versions locked have no builds for this Python. They run on that of the system."""
TAR_FILTER = """\
import tarfile
extract = tarfile.TarFile.extract
tarfile.TarFile.extract = lambda *args, filter=None, **options: extract(*args, **options)
"""
"""Lets 0.1.0 unpack etcd on Debian 12. Its Python 3.11.2 lacks the argument `filter`, which came with 3.11.4."""
ROOT = Path(__file__).parents[1]


@dataclass(frozen=True)
class Installed:
    """A released version on this machine."""

    version: str
    source: Path
    python: tuple[str, ...]
    """The command for its Python, which imports nothing from this checkout."""


def unpack_sources(version: str, folder: Path) -> Path:
    """Unpack a released version into a folder."""
    archive = subprocess.run(["git", "-C", ROOT, "archive", COMMITS[version]], capture_output=True)
    if archive.returncode:
        pytest.skip(f"commit {COMMITS[version]} is not here: this is no clone with all of its history")
    folder.mkdir(parents=True, exist_ok=True)
    subprocess.run(["tar", "-C", folder, "-x"], input=archive.stdout, check=True)
    return folder


def since(version: str) -> list[str]:
    """List this released version and all later ones."""
    versions = list(COMMITS)
    return versions[versions.index(version) :]


def install(version: str, folder: Path) -> Installed:
    """Install a released version in a folder, if needed. Versions with the same lock file share dependencies."""
    source = folder / version / "source"
    environment = folder / version / "environment"
    python = str(environment / "bin/python")
    if not environment.exists():
        lock = unpack_sources(version, source) / "requirements.lock"
        base = sys.executable if version in since(FIRST_ON_OUR_PYTHON) else "/usr/bin/python3"
        subprocess.run([base, "-m", "venv", "--without-pip", environment], check=True)
        dependencies = folder / hashlib.sha256(lock.read_bytes()).hexdigest()
        if _pins(lock) <= _pins(ROOT / "requirements.lock"):
            # Its .pth files, which name this checkout, are not read.
            dependencies = Path(sysconfig.get_path("purelib"))
        elif not dependencies.exists():
            _pip(python, "--target", dependencies, "--require-hashes", "-r", lock)
        (packages,) = environment.glob("lib/*/site-packages")
        (packages / "dependencies.pth").write_text(f"{dependencies}\n", encoding="utf-8")
        if version == "0.1.0":
            (packages / "tar_filter.py").write_text(TAR_FILTER, encoding="utf-8")
            (packages / "tar_filter.pth").write_text("import tar_filter\n", encoding="utf-8")
        _pip(python, "--no-deps", "--no-build-isolation", "--ignore-installed", source)
    return Installed(version, source, (python, "-I"))


def _pins(lock: Path) -> set[str]:
    return set(re.findall(r"^\S+==\S+", lock.read_text("utf-8"), re.M))


def _pip(python: str, *words: str | Path) -> None:
    install = [sys.executable, "-m", "pip", "--python", python, "install", "--quiet", "--no-compile"]
    subprocess.run([*install, *words], check=True)
