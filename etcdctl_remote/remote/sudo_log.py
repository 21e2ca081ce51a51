"""Detect whether sudo records input and output. Keys must never end up in its log.

sudoers can turn recording on for all users, or for one user, host or command: by `log_input`, `log_stdin`, a rule's tag
or a plugin. In every case sudo puts its own pipe between us and the command, so we look for that pipe.
"""

import re
from collections.abc import Iterable
from dataclasses import dataclass

from .. import scripts
from .host import Command, Host
from .sudo import SUDOERS, sudoers_name

DETECT_RECORDING = Command(
    scripts.load("ssh/recorded"),
    about="check whether sudo records input and output",
    writes=False,
    detects_log=True,
)

RECORDS_OUTPUT = (
    "sudo records the output of commands on this host (`log_output`), so its log would contain private keys"
)


@dataclass(frozen=True)
class Recording:
    records_input: bool = False
    """Whether sudo records the input, which includes keys."""
    records_output: bool = False
    """Whether sudo records the output, which includes all data of a backup."""
    rule: str = ""
    """The sudoers line that stops recording for us only. The last matching rule wins, and its tags override `Defaults`."""

    def __str__(self) -> str:
        if self.records_input:
            return "sudo records the input of commands on this host, so its log would contain private keys and passwords"
        return "sudo records the output of commands on this host, so its log would contain the data of every backup"

    def __bool__(self) -> bool:
        return self.records_input or self.records_output

    @property
    def fix(self) -> str:
        rule = self.rule.replace('"', '\\"')
        return f"on the host, run `sudo sh -c 'echo \"{rule}\" >>{SUDOERS}'`"


def read_recording(host: Host) -> Recording:
    """Ask a host what its sudo records. The result is false if that is nothing."""
    return parse_recording(host.run(DETECT_RECORDING).text.splitlines()) or Recording()


def parse_recording(lines: Iterable[str]) -> Recording | None:
    """Parse a line for each recorded stream, such as `input password alice`; None if sudo records nothing."""
    rows = [line.split(" ", 2) for line in lines if line.count(" ") >= 2]
    if not rows:
        return None
    streams = {stream for stream, _, _ in rows}
    _, sudo_mode, login = rows[0]  # the mode is `password`, or `free` if sudo needs none
    user = sudoers_name(login) if re.fullmatch(r"[\w.@+-]{1,64}", login) else "USER"  # the name is untrusted
    no_password_tag = "" if sudo_mode == "password" else "NOPASSWD: "
    rule = f"{user} ALL=(root) {no_password_tag}NOLOG_INPUT: NOLOG_OUTPUT: /usr/bin/env"  # all we run by sudo
    return Recording("input" in streams, "output" in streams, rule)
