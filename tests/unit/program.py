"""Run the program as an operator does, in a process of its own, with no terminal and no inventory."""

import os
import subprocess
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path

from tests.cluster.fork_server import ForkedProcess
from tests.waiting import PATIENCE

ROOT = Path(__file__).resolve().parents[2]
PROGRAM = (sys.executable, "-c", "from etcdctl_remote.program import main; main()")
"""The equivalent of the installed console script."""
LOADED = (
    sys.executable,
    "-c",
    f"import pyrage; from tests.unit.pki import age; pyrage.passphrase.encrypt = age.encrypt; {PROGRAM[-1]}",
)
"""The program as a fork from `fork_server`, which has the package loaded. Encryption with a passphrase is cheap in it."""
CHECKOUT = (sys.executable, "-m", "invoke", "--search-root", str(ROOT))
"""Plain `invoke`, with the tasks of this checkout."""

Done = subprocess.CompletedProcess[str]


def environment(extra: Mapping[str, str] | None = None) -> dict[str, str]:
    """Return this process's environment without the program's own variables, which could select an inventory."""
    inherited = {
        name: value
        for name, value in os.environ.items()
        if not name.startswith(("ETCDCTL_REMOTE", "ETCDCTLREMOTE"))
    }
    return {**inherited, "PYTHONPATH": str(ROOT), "COLUMNS": "200", **(extra or {})}


def start(
    *words: str, folder: Path, env: Mapping[str, str] | None = None, program: Sequence[str] = LOADED
) -> subprocess.Popen[str]:
    """Start the program in a folder."""
    popen = ForkedProcess if program == LOADED else subprocess.Popen
    return popen(
        [*program, *words], cwd=folder, env=environment(env), text=True,
        stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
    )  # fmt: skip


def run(
    *words: str, folder: Path, env: Mapping[str, str] | None = None, program: Sequence[str] = LOADED
) -> Done:
    """Run the program to its end."""
    return finish(start(*words, folder=folder, env=env, program=program))


def start_script(code: str, *words: str) -> subprocess.Popen[str]:
    """Start Python code in a process of its own that has the package loaded. All three streams are pipes."""
    return ForkedProcess(
        [sys.executable, "-c", code, *words], cwd=ROOT, env=environment(), text=True,
        stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
    )  # fmt: skip


def finish(process: subprocess.Popen[str]) -> Done:
    out, err = process.communicate(timeout=PATIENCE)
    return subprocess.CompletedProcess(process.args, process.returncode, out, err)
