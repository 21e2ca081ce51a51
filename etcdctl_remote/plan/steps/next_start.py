"""Test the settings with which another tool's unit would start next, while its member keeps running.

systemd starts a copy of the unit, so it works out the user, the flags and the variables itself. That copy, the *trial*, has
its own network, cannot open the member's data, and keeps its own data in memory.
"""

import json
import secrets
from contextlib import suppress
from dataclasses import dataclass, field, replace
from pathlib import PurePosixPath

from ... import scripts
from ...desired.host.render import escape_argument
from ...desired.host.spec import DirSpec, FileSpec
from ...desired.layout import Layout
from ...errors import Refused
from ...observed.member.log_secrets import without_secrets
from ...remote import files
from ...remote.host import Command, Host
from ...values import untrusted
from ..step import Progress
from .snapshot import main_error_line
from .trial_start import NO_OTHER_COMMANDS, TRIAL_SERVICE, UNIT

NOT_TRIED = 84
"""Exit code of the script for a unit that cannot safely run beside its member."""
NOT_LOADED = 85
"""Exit code of the script if the unit's files pass the trial, but systemd has not loaded their last edit."""

_ISOLATION = f"""\
PrivateNetwork=yes
BindPaths={Layout.TRIAL}
ReadWritePaths=
StateDirectory=
PIDFile=
WatchdogSec=0
FailureAction=none
"""
"""Keeps the copy off the member's network. The empty values drop the unit's own paths, which may not exist any more."""


@dataclass(frozen=True)
class TryNextStart:
    """Start a temporary etcd with the settings that the unit would use at its next start."""

    host: str
    unit: str
    data: str
    wal: str
    cwd: str
    config_file: str = ""
    config: str = field(default="", repr=False)
    """The content of `config_file`, with one setting a line."""
    reloads: bool = False
    """Whether systemd will load the unit's edited files before the member starts."""

    disturbs = None  # in a unit, a directory and a network of its own

    def __str__(self) -> str:
        return f"check that etcd accepts the settings of {self.unit}"

    def run(self, host: Host, progress: Progress) -> str | None:
        values = (Layout.TRIAL, UNIT, self.unit, self.data, Layout.UNITS)
        trial = Command(scripts.load("attach/trial"), values, timeout=90.0)
        folder = DirSpec(Layout.TRIAL, 0o711)
        command, payload = files.build_write_command(
            self._files(), dirs=(folder,), links=(), nonce=secrets.token_hex(6), by=trial
        )
        result = host.run(replace(command, about=str(self)), payload, check=False)
        if result.exit == 0 or (result.exit == NOT_LOADED and self.reloads):
            return None
        cause = untrusted.line(_cause(result.stderr.decode("utf-8", "replace")), 400)
        if result.exit == NOT_TRIED:
            return f"the settings of {self.unit} were not tried: {cause}"
        if result.exit == NOT_LOADED:
            raise Refused(
                f"{self.host}: {self.unit} has changed since systemd loaded it, so its next start is unknown; "
                "nothing was stopped",
                f"if `systemctl cat {self.unit}` on that host is right, run `sudo systemctl daemon-reload` there",
            )
        unit_files = untrusted.line(result.text, 600)  # the script prints the files with the unit's settings
        sources = " or ".join(f"{self.config_file} {unit_files}".split())
        raise Refused(
            f"{self.host}: {self.unit} would not start: {cause}; nothing was stopped",
            f"correct that on the host, where the settings are in {sources or self.unit}. Then run the task again",
        )

    def _files(self) -> tuple[FileSpec, ...]:
        """Return `play`, the script that the copy runs in place of etcd; `last`, its final drop-in; and its config."""
        hidden_paths = " ".join(escape_argument(f"-{path}") for path in (f"{self.data}/member", self.wal))
        last_dropin = f"{_ISOLATION}{TRIAL_SERVICE}{NO_OTHER_COMMANDS}InaccessiblePaths={hidden_paths}\n"
        if PurePosixPath(self.cwd).is_relative_to(self.data):  # `-`: the directory may be missing
            last_dropin += f"WorkingDirectory=-{self.cwd.replace('%', '%%')}\n"
        return (
            FileSpec(f"{Layout.TRIAL}/play", scripts.load("attach/trial_etcd").encode()),
            FileSpec(f"{Layout.TRIAL}/last", last_dropin.encode()),
            FileSpec(f"{Layout.TRIAL}/config", self.config.encode(), mode=0o600),
        )


def _cause(output: str) -> str:
    """Return etcd's error. If a variable conflicts with a flag, add its name, which etcd logs in a separate field."""
    with suppress(ValueError, LookupError, TypeError, RecursionError):
        return f"{json.loads(without_secrets(output))['environment-variable']}: {main_error_line(output)}"
    return main_error_line(output)
