"""This computer as a host, for the one script that runs locally, next to a client's folder."""

from __future__ import annotations

import subprocess
from dataclasses import dataclass
from pathlib import Path

from ..errors import CommandFailed, TimedOut
from .host import Command, Result


@dataclass(frozen=True)
class ThisComputer:
    """A `Host` with only `name` and `run`. Commands run as the operator, in `folder`."""

    name: str
    folder: Path

    def run(self, command: Command) -> Result:
        """Run to the end; CommandFailed on a non-zero exit."""
        argv = ["sh", "-c", command.script, "sh", *command.args]
        try:
            process = subprocess.run(  # noqa: S603
                argv, cwd=self.folder, capture_output=True, timeout=command.timeout, check=False
            )
        except subprocess.TimeoutExpired:
            raise TimedOut(
                f"{self.name}: {command.about}: not finished after {command.timeout:g} s"
            ) from None
        if process.returncode:
            raise CommandFailed(
                self.name, command.about, process.returncode, process.stderr.decode("utf-8", "replace")
            )
        return Result(0, process.stdout, process.stderr)
