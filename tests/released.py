"""The released commit, installed in an environment of its own with the dependencies that it locked."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

COMMIT = "09ad2a7"
ROOT = Path(__file__).parents[1]


def sources(folder: Path) -> Path:
    """Unpack the released commit into a folder."""
    archive = subprocess.run(["git", "-C", ROOT, "archive", COMMIT], capture_output=True)
    if archive.returncode:
        pytest.skip(f"commit {COMMIT} is not here: this is no clone with all of its history")
    folder.mkdir(exist_ok=True)
    subprocess.run(["tar", "-C", folder, "-x"], input=archive.stdout, check=True)
    return folder


def install(folder: Path) -> tuple[str, ...]:
    """Install the released commit below a folder, and return its Python; that sees nothing of this checkout."""
    source, environment = sources(folder / "source"), folder / "environment"
    subprocess.run([sys.executable, "-m", "venv", "--without-pip", environment], check=True)
    python = str(environment / "bin/python")
    pip = [sys.executable, "-m", "pip", "--python", python, "install", "--quiet", "--no-compile"]
    subprocess.run([*pip, "--require-hashes", "-r", source / "requirements.lock"], check=True)
    subprocess.run([*pip, "--no-deps", "--no-build-isolation", source], check=True)
    return python, "-I"
