"""Run the scripts for hosts under both shells that hosts have as `sh`: dash (Debian, Ubuntu) and bash (the others).

A test with the mark `runs` starts scripts with `sh(…)`, as `LocalHost` does. If the mark names scripts, the test runs once
for each shell, and fails unless the shell has run each of them. `tests/unit/scripts/test_folder.py` checks that every
script is named by such a mark. The further tests of a script, whose mark names none, run under dash, the stricter shell.
Under bash they count as `long`, unless the mark is `runs(bash=True)`.

Under dash, a script that includes `lib/durable.sh` runs under strace, and the test fails if `tests/sync_order.py` finds a
change that is synced too late.
"""

import shutil
import tempfile
import uuid
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path

import pytest

from etcdctl_remote import scripts
from tests import sync_order

runs = pytest.mark.runs

NO_OTHER_PROCESSES = {"/proc/[0-9]*": "/proc/$$"}
"""A value for `swapped`. Without it, a script examines each etcd of the labs and of other tests, which is slow."""

_RECORDING_WRAPPER = """#!/bin/sh
printf '%s\\0' "${{2-}}" >>{folder}/given
exec {program} "$@"
"""
_chosen: list[Path] = []
"""The folder with the current test's `sh`."""


def named_by(test: pytest.Item) -> list[str]:
    return [name for mark in test.iter_markers("runs") for name in mark.args]


def shells_for(test: pytest.Item) -> list[object]:
    asks_for_bash = any(mark.args or mark.kwargs.get("bash") for mark in test.iter_markers("runs"))
    return ["dash", "bash" if asks_for_bash else pytest.param("bash", marks=pytest.mark.long)]


def sh(script: str, *args: object, swapped: Mapping[str, object] | None = None) -> list[str]:
    """Return the command that runs a script, and every `sh` that it starts, under the test's shell.

    `swapped` replaces texts in the script, such as a host's fixed paths with the test's own.
    """
    text = script
    for old, new in (swapped or {}).items():
        assert old in text
        text = text.replace(old, str(new))
    if not _chosen:
        return ["sh", "-c", text, "sh", *map(str, args)]
    (folder,) = _chosen
    with (folder / "given").open("a", encoding="utf-8") as script_log:
        script_log.write(f"{script}\0")
    command = [f"{folder}/real/sh", "-c", f"PATH={folder}:$PATH\n{text}", "sh", *map(str, args)]
    if sync_order.applies_to(script) and (folder / "real/sh").readlink().name == "dash":
        return sync_order.with_strace(command, folder / f"{uuid.uuid4()}.trace")
    return command


@contextmanager
def using_shell(shell: str, names: list[str]) -> Iterator[None]:
    """Use this shell as `sh` during the block, and then assert that it has run the named scripts."""
    with tempfile.TemporaryDirectory(prefix="shell.") as temporary:
        folder = Path(temporary)
        _install(shell, folder)
        _chosen.append(folder)
        try:
            yield
        finally:
            _chosen.clear()
        scripts_run = (folder / "given").read_text(encoding="utf-8", errors="replace").split("\0")
        faults = [fault for trace in folder.glob("*.trace") for fault in sync_order.find_faults(trace)]
    assert not faults, "\n".join(faults)
    assert [name for name in names if scripts.load(name) not in scripts_run] == [], f"not run by {shell}"


def _install(shell: str, folder: Path) -> None:
    """Install wrappers for `sh` and `bash` that record their script, whichever user starts them."""
    program = shutil.which(shell)
    assert program, f"there is no {shell}: scripts/setup installs it"
    (folder / "real").mkdir()
    (folder / "real/sh").symlink_to(program)  # under this name, bash runs in POSIX mode
    for name, real in (("sh", folder / "real/sh"), ("bash", shutil.which("bash"))):
        (folder / name).write_text(_RECORDING_WRAPPER.format(folder=folder, program=real), encoding="utf-8")
    (folder / "given").touch()
    for path, mode in (("", 0o755), ("real", 0o755), ("sh", 0o755), ("bash", 0o755), ("given", 0o666)):
        (folder / path).chmod(mode)
