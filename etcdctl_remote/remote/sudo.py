"""Build the command line for the login shell, which becomes root by sudo.

Any login shell (bash, dash, fish, tcsh) reads that line, so it holds no newline, backslash,
`!` or single quote inside its one quoted word. Script, arguments and data travel on standard
input, where no process list and no sudo log shows them.
"""

import math
import re
import shlex
import threading
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Literal

from .. import scripts
from ..errors import SudoFailed
from ..values.secret import Secret
from .host import Command

PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/snap/bin"
ENVIRONMENT = f"/usr/bin/env -i PATH={PATH} LC_ALL=C"
"""Clears the login shell's variables, such as proxies and the locale. It runs again after sudo, which may set some."""
KILL_AFTER = 2
"""Seconds between SIGTERM and SIGKILL for a command that is over its time."""

SUDOERS = "/etc/sudoers.d/zz-etcdctl-remote"
"""The file for the rules that we advise. `zz` sorts last. The user's name may have a dot, and sudo skips such files."""
NOT_ALLOWED = re.compile(r"not in the sudoers|not allowed to|may not run|I'm afraid I can't do that")
"""What sudo and sudo-rs say if the rules forbid a command. That does not prove the password wrong."""

Mode = Literal["plain", "free", "password"]  # without sudo; sudo without a password; sudo with one


def mark(nonce: str) -> bytes:
    """The first line that the remote shell prints on both outputs. Anything before it is from a login script or sudo."""
    return f"READY-{nonce}\n".encode()


def prompt(nonce: str) -> bytes:
    """The prompt for sudo. It is random, so that no other output can imitate it."""
    return f"PASSWORD-{nonce}:".encode()


def line(mode: Mode, nonce: str, size: int, limit: float | None, *, detects_log: bool = False) -> str:
    """Build `exec env … [sudo …] [timeout …] sh -c BOOT …`. BOOT prints the `mark`, then runs `size` bytes of its input.

    `limit` is in seconds; the host kills a command that takes longer, even when we are gone.
    With `detects_log`, the script's $stdin and $stdout name its streams before sudo, which replaces those that it records.
    """
    # Not `sudo -S`: the `env` of older uutils takes that option for its own.
    sudo = {
        "plain": "",
        "free": f" sudo -n -- {ENVIRONMENT}",
        "password": f" sudo --stdin -p {prompt(nonce).decode()} -- {ENVIRONMENT}",
    }[mode]
    note_streams = f" sh -c {_as_word(scripts.load('ssh/before_sudo'))} sh" if detects_log and sudo else ""
    timeout_prefix = "" if limit is None else f" timeout -k {KILL_AFTER} {math.ceil(limit)}"
    boot = f"sh -c {_as_word(scripts.load('ssh/boot'))} sh {mark(nonce).decode().strip()} {size} {mode}"
    return f"exec {ENVIRONMENT}{note_streams}{sudo}{timeout_prefix} {boot}"


def waiting_line() -> str:
    """The command line of a shell that reads a `line` from standard input, and runs it."""
    return f"exec {ENVIRONMENT} sh -c {_as_word(scripts.load('ssh/wait'))}"


def _as_word(text: scripts.Script) -> str:
    """Quote a script of simple commands as one word without a newline."""
    return shlex.quote("; ".join(text.splitlines()))


def script(command: Command) -> bytes:
    """The bytes for `line`: the arguments as $1 …, then the script. Quoted here and nowhere else."""
    arguments = " ".join(shlex.quote(arg) for arg in command.args)
    text = f"set -- {arguments}\n{command.script}"
    if "\0" in text:
        raise ValueError(f"{command.about}: a NUL byte cannot be part of a shell script")
    return text.encode("utf-8", "surrogateescape")


def stream_script(command: Command) -> bytes:
    """The script for a command that may run for ever. It stops the command when we close the channel's input.

    The command's own input is sent in pieces that `piece` encodes, and ends with `END_OF_INPUT`. One limit: if the
    command leaves more input unread than a pipe holds (64 KiB), the closing is not noticed, and it runs on.
    """
    inner_script = script(command).decode("utf-8", "surrogateescape")
    return script(Command(scripts.load("ssh/stream"), (str(KILL_AFTER), inner_script)))


END_OF_INPUT = b"0\n"
"""Tells a streamed command that its input ends here."""


def piece(data: bytes) -> bytes:
    """Encode a piece of a streamed command's input: a line with its length, then its bytes."""
    return b"%d\n%b" % (len(data), data)


def refuse_password_prompt() -> Secret:
    raise SudoFailed(
        "sudo needs a password, but this run cannot ask for it", "allow NOPASSWD, or run in a terminal"
    )


RETYPE = (
    "run the task again and retype the password; all hosts must have the same sudo password, or use NOPASSWD"
)


@dataclass
class SudoPassword:
    """The sudo password of all hosts. It is asked for once and kept in memory, and sudo gets one try with it.

    Until one host has accepted it, the others wait: a mistyped password must count as one
    failed login, not as one on each host.
    """

    ask: Callable[[], Secret] = refuse_password_prompt
    trial: threading.RLock = field(default_factory=threading.RLock)  # held while the password is tried
    accepted: bool = False
    rejected: str = ""  # the error for all other hosts, once one has rejected the password
    _secret: Secret | None = None

    def get(self) -> Secret:
        if self.rejected:
            raise SudoFailed(self.rejected, RETYPE)
        if self._secret is None:
            self._secret = self.ask()
        return self._secret

    def accept(self) -> None:
        self.accepted = True

    def reject(self, host: str, reason: str) -> SudoFailed:
        """Record that the password is wrong. It is not tried on other hosts, unless it has worked before.

        `reason` is what sudo did. The other hosts' errors name the host that rejected it.
        """
        if not self.accepted:
            self.rejected = f"{reason} on {host}, so it was not tried here"
        return SudoFailed(f"{host}: {reason}", RETYPE)


def sudoers_name(user: str) -> str:
    """Write a user's name as a sudoers rule needs it. Unquoted, `OPS` would be an alias, and a space would end the name."""
    return user if re.fullmatch(r"[a-z_][\w.@+-]*", user) else f'"{user}"'


def sudo_error(host: str, user: str, message: str, missing: bool) -> SudoFailed:
    """Say why sudo did not run anything, and the two usual fixes."""
    if missing:
        return SudoFailed(
            f"{host}: {user} is not root, and sudo is not installed",
            "install sudo on the host, or log in as root with `ssh: {user: root}`",
        )
    name = sudoers_name(user)
    rule = shlex.quote(f"{name} ALL=(ALL) NOPASSWD: ALL")
    return SudoFailed(
        f"{host}: sudo does not let {user} run commands as root: {message or 'no message'}",
        f"as root on the host, run `echo {rule} >>{SUDOERS} && chmod 440 {SUDOERS}` "
        f"(add `Defaults:{name} !requiretty` if sudo requires a terminal). Or log in as root with `ssh: {{user: root}}`",
    )
