"""Run the program on a terminal, and type what it asks for, as a person does."""

import fcntl
import os
import pty
import re
import select
import subprocess
import termios
import time
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

from etcdctl_remote.features.lab.model import Lab
from tests.waiting import PATIENCE

from . import drive, secrets

Answers = Sequence[tuple[str, str | Callable[[], str]]]
"""Pairs of a prompt's pattern and the text to type, or a function that returns it. Each is used once, in order."""
PASSPHRASE = "correct horse"
SIGN_OF_LIFE = re.compile(r"(\x1b7.*?\x1b8)+\x1b\[K")
"""The progress indicator, which the program draws and erases whenever the machine is slow."""


def encrypted_key(lab: Lab) -> Path:
    """Return a copy of the lab's SSH key that is encrypted with a passphrase."""
    key = lab.state / "id_encrypted"
    key.write_bytes(lab.key.read_bytes())
    key.chmod(0o600)
    passphrases = ["-P", "", "-N", PASSPHRASE]
    subprocess.run(
        ["ssh-keygen", "-q", "-p", "-f", str(key), *passphrases], check=True, stdout=subprocess.DEVNULL
    )
    return key


def login(lab: Lab, user: str, key: Path) -> None:
    """Have the inventory log in as this user, with this key."""
    drive.edit(lab, ssh=f"{{user: {user}, key: {key}, known_hosts: {lab.known_hosts}}}")


def run(
    lab: Lab,
    *words: str,
    answers: Answers = (),
    env: Mapping[str, str] | None = None,
    program: Sequence[str] = drive.PROGRAM,
    timeout: float = 4 * PATIENCE,
) -> drive.Done:
    """Run one task on a pseudo-terminal, with a lab's inventory."""
    return run_with_inventory(
        lab.inventory, *words, answers=answers, env=env, program=program, timeout=timeout
    )


def run_with_inventory(
    inventory: Path,
    *words: str,
    answers: Answers = (),
    env: Mapping[str, str] | None = None,
    program: Sequence[str] = drive.PROGRAM,
    timeout: float = 4 * PATIENCE,
) -> drive.Done:
    """Run one task on a pseudo-terminal. All that it shows is returned as standard output."""
    master, slave = pty.openpty()
    began = time.monotonic()
    temporary = secrets.temporary(inventory)
    process = subprocess.Popen(
        [*program, *words, "-i", str(inventory)],
        stdin=slave,
        stdout=slave,
        stderr=slave,
        cwd=drive.ROOT,
        env={
            **os.environ,
            "PYTHONPATH": str(drive.ROOT),
            "TERM": "xterm",
            "COLUMNS": "400",  # so that no sentence is wrapped
            "TMPDIR": str(temporary),
            **(env or {}),
        },
        start_new_session=True,
        preexec_fn=take_terminal,
    )
    os.close(slave)
    try:
        shown = _converse(master, list(answers), began + timeout)
    finally:
        os.close(master)
        if process.poll() is None and time.monotonic() > began + timeout:
            process.kill()
    done = drive.Done(process.wait(PATIENCE), out=shown, err="", seconds=time.monotonic() - began)
    drive.assert_no_leak(inventory, temporary, done)
    return drive.without_inventory(inventory, done)


def take_terminal() -> None:
    """Make standard input the controlling terminal: passwords are read from /dev/tty."""
    fcntl.ioctl(0, termios.TIOCSCTTY, 0)


def _converse(master: int, answers: list[tuple[str, str | Callable[[], str]]], deadline: float) -> str:
    """Read until the program closes its terminal; type each answer once it is asked for."""
    shown = ""
    position = 0
    while time.monotonic() < deadline:
        if not select.select([master], [], [], 0.5)[0]:
            continue
        try:
            piece = os.read(master, 65536)
        except OSError:  # on Linux, this means that the other end is closed
            piece = b""
        if not piece:
            assert not answers, f"never asked for {answers[0][0]!r}\n{shown}"
            return SIGN_OF_LIFE.sub("", shown)
        shown += piece.decode(errors="replace")
        if not answers:
            continue
        question, answer = answers[0]
        if prompt := re.compile(question).search(shown, position):
            position = prompt.end()
            del answers[0]
            typed = answer if isinstance(answer, str) else answer()
            os.write(master, typed.encode() + b"\n")
    raise AssertionError(f"still running; shown so far:\n{shown}")
