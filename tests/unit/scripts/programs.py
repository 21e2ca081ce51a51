"""Stand-ins for the programs of a host, and a way to run a script among them."""

import subprocess
from collections.abc import Mapping
from pathlib import Path
from typing import NamedTuple

import pytest

from etcdctl_remote import scripts
from tests.shells import sh
from tests.waiting import PATIENCE

SYSTEM = "/usr/sbin:/usr/bin:/sbin:/bin"


class ScriptResult(NamedTuple):
    code: int
    stdout: str
    stderr: str


SILENT_SUCCESS = ScriptResult(0, "", "")


class Programs:
    """A folder of fake programs that comes first in PATH. Each program logs its calls."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder / "bin"
        self.folder.mkdir()
        (self.folder / "calls").touch()
        self.path = f"{self.folder}:{SYSTEM}"

    def add(self, name: str, body: str = "") -> str:
        """Create a fake program, and return its path."""
        path = self.folder / name
        path.write_text(f'#!/bin/sh\necho "{name} $*" >>{self.folder}/calls\n{body}\n')
        path.chmod(0o755)
        return str(path)

    @property
    def calls(self) -> list[str]:
        return (self.folder / "calls").read_text().splitlines()

    def run(
        self, name: str, *args: object, swapped: Mapping[str, object] | None = None, given: bytes = b""
    ) -> ScriptResult:
        """Run a script with the input `given`. `swapped` maps texts in the script, mostly paths, to their replacements."""
        words = sh(scripts.load(name), *args, swapped=swapped)
        env = {"PATH": self.path, "LC_ALL": "C"}
        process = subprocess.run(
            words, input=given, env=env, capture_output=True, timeout=PATIENCE, check=False
        )
        return ScriptResult(process.returncode, process.stdout.decode(), process.stderr.decode())

    def start(self, name: str, *args: object) -> subprocess.Popen[str]:
        """Start a script that runs until its input is closed."""
        pipe = subprocess.PIPE
        env = {"PATH": self.path, "LC_ALL": "C"}
        return subprocess.Popen(sh(scripts.load(name), *args), stdin=pipe, stdout=pipe, env=env, text=True)


@pytest.fixture
def host(tmp_path: Path) -> Programs:
    """This machine, with the programs that a test adds."""
    return Programs(tmp_path)
