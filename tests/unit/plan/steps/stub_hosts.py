"""Run the scripts of steps in a real shell below a test's folder, with stubs for the host's programs."""

from pathlib import Path
from typing import cast

from etcdctl_remote.remote.host import Host
from tests.simulation.fake_hosts import LocalHost


def ignore_progress(done: int, total: int) -> None:
    pass


def stub_host(folder: Path, **programs: str) -> Host:
    """Return this machine, with /opt, /var and /etc below `folder`.

    `programs` maps the name of each stub to its shell code. The stubs log their calls.
    """
    stubs = folder / "stubs"
    stubs.mkdir(exist_ok=True)
    for name, body in programs.items():
        program = stubs / name.replace("_", "-")
        program.write_text(f'#!/bin/sh\nprintf "%s %s\\n" "${{0##*/}}" "$*" >>{folder}/calls\n{body}\n')
        program.chmod(0o755)

    def below(arg: str) -> str:
        return f"{folder}{arg}" if arg.startswith(("/opt", "/var", "/etc")) else arg

    local = LocalHost("n1", path=f"{stubs}:/usr/bin:/bin:/usr/sbin:/sbin", rename=below)
    return cast("Host", local)


def calls(folder: Path) -> list[str]:
    log = folder / "calls"
    return log.read_text().splitlines() if log.exists() else []
