"""The commands for systemd, and the lint that refuses a unit if systemd would ignore one of its lines."""

import os
import subprocess
from pathlib import Path

import pytest

from etcdctl_remote import scripts
from etcdctl_remote.remote import units
from tests.shells import runs, sh

pytestmark = runs()


def test_journal_only_reads() -> None:
    read = units.journal(lines=50)
    followed = units.journal(lines=50, follow=True)
    fields = "MESSAGE,PRIORITY,_PID,_SYSTEMD_INVOCATION_ID,INVOCATION_ID"
    assert read.args == (
        "-q", "--no-pager", "--all", "-u", "etcd.service", "-n", "50", "-o", "json", f"--output-fields={fields}",
    )  # fmt: skip
    assert followed.args == (*read.args, "--follow")
    assert not read.writes
    assert not followed.writes
    assert followed.timeout > 86400 > read.timeout


def test_start_stop_load_and_forget_are_write_commands() -> None:
    commands = (units.start(), units.stop(), units.load_unit(), units.forget_unit("/x"))
    assert all(command.writes and command.root for command in commands)


# As systemd-analyze gets it, `Old=1` is line 2, all of ExecStart is line 3, and ReadOnlyPaths is line 4.
UNIT = """\
# A comment,

[Service]
Old=1
ExecStart=/bin/etcd \\
  --name=n1 \\
  --data-dir=x\\\\
ReadOnlyPaths=a/b
"""


@pytest.mark.parametrize(
    # What systemd-analyze prints, its exit code, and a part of our refusal; empty if the unit is accepted.
    # Its line numbers count no comment or empty line, and a continued line only once.
    ("output", "status", "refused"),
    [
        ("", 0, ""),
        ("$unit:2: Unknown key 'Old' in section [Service], ignoring.", 0, ""),
        ("$unit:2: Unknown lvalue 'Old' in section 'Service'", 0, ""),  # systemd 239
        ("/etc/systemd/system/other.service:3: Unknown key 'Foo', ignoring.", 0, ""),
        (
            "$unit:4: Invalid path 'a/b', ignoring: No",
            0,
            "ReadOnlyPaths=a/b: Invalid path 'a/b', ignoring: No",
        ),
        (
            "$unit:4: Unknown lvalue 'ReadOnlyPaths'",
            0,
            "ignore ReadOnlyPaths=a/b: Unknown lvalue 'ReadOnlyPaths'",
        ),
        # A deprecated line still works.
        ("$unit:4: Unit uses ReadOnlyPaths=; please use Paths= instead.", 0, ""),
        ("$unit:3: Unbalanced", 0, "ignore ExecStart=/bin/etcd    --name=n1    --data-dir=x"),
        ("$unit: has a bad unit file setting.", 1, "bad unit file setting"),
    ],
)
def test_unit_lines_that_systemd_would_ignore_are_refused(
    tmp_path: Path, output: str, status: int, refused: str
) -> None:
    unit = tmp_path / "new" / "etcd.service"
    tool = tmp_path / "systemd-analyze"
    unit.parent.mkdir()
    unit.write_text(UNIT, encoding="ascii")
    # A fake systemd-analyze. The empty loop leaves its last argument, the unit's path, in `$unit`.
    tool.write_text(f'#!/bin/sh\nfor unit do :; done\necho "{output}" >&2\nexit {status}\n', encoding="ascii")
    tool.chmod(0o755)
    # `ignorable` has the lines that systemd may ignore without a refusal.
    words = sh(scripts.load("lib/lint") + 'ignorable=Old=1; lint_each "$1"', unit)
    env = {**os.environ, "PATH": f"{tmp_path}:{os.environ['PATH']}"}
    process = subprocess.run(words, env=env, capture_output=True, text=True, check=False)
    assert process.returncode == (units.BAD_UNIT if refused else 0)
    assert refused in process.stderr
    assert bool(process.stderr) == bool(refused)
