"""The README's commands can be pasted into zsh, the shell of macOS. Stand-ins only print their arguments."""

import re
import shutil
import subprocess
from pathlib import Path

import pytest

from tests.waiting import PATIENCE

README = (Path(__file__).parents[2] / "README.md").read_text("utf-8")
# All of the README's `sh` blocks, as one script.
COMMANDS = "".join(re.findall(r"^```sh\n(.*?)^```", README, re.M | re.S))
PROGRAMS = ("make", "python3", "pip", "invoke")
# Replaces each of `PROGRAMS`. It prints its name and its arguments: `[invoke][deploy]`.
STAND_IN = """#!/bin/sh
printf '[%s]' "${0##*/}" "$@"
echo
"""
ZSH = shutil.which("zsh")
STOCK_ZSH = (ZSH, "--no-rcs", "--interactive")

pytestmark = pytest.mark.skipif(not ZSH, reason="zsh is not installed: `scripts/setup test` installs it")


@pytest.fixture
def paste(tmp_path):
    """Return a function that types a text into a shell, and lists the programs that ran."""
    programs = tmp_path / ".venv/bin"
    programs.mkdir(parents=True)
    (programs / "activate").touch()
    for name in PROGRAMS:
        (programs / name).write_text(STAND_IN, encoding="utf-8")
        (programs / name).chmod(0o755)

    def type_into(shell, text):
        done = subprocess.run(
            shell, input=text, cwd=tmp_path, env={"PATH": str(programs), "HOME": str(tmp_path)},
            capture_output=True, text=True, timeout=PATIENCE, start_new_session=True, check=True,
        )  # fmt: skip
        return done.stdout.splitlines()

    return type_into


def test_zsh_runs_the_readmes_commands_as_sh_does(paste):
    ran = paste(STOCK_ZSH, COMMANDS)
    assert ran == paste(("/bin/sh", "-e"), COMMANDS)
    assert "[invoke][deploy]" in ran


def test_this_zsh_takes_a_comment_for_arguments_as_a_macs_does(paste):
    """This proves that the test above would notice a `#` comment in the README."""
    assert paste(STOCK_ZSH, "invoke health # asks\n") == ["[invoke][health][#][asks]"]
