"""The container engine: use a running one, or else install and start Debian's `docker.io`."""

import contextlib
import os
import subprocess
import time
from functools import cache
from pathlib import Path

import docker
from docker import DockerClient
from docker.errors import DockerException
from requests.exceptions import RequestException

from ...errors import Failed
from ...local import presence
from .machine import Say, ensure_program, quiet, sh

LOG = Path("/var/log/etcdctl-remote-engine.log")
START_SECONDS = 60.0


def connect(say: Say = quiet) -> DockerClient:
    """Return a client of a running engine. If none answers, install and start one."""
    client = connect_if_running()
    if client is None:
        start(say)
        client = connect_if_running()
    if client is None:
        raise Failed("the container engine stopped responding", f"see its log: {LOG}")
    return client


def connect_if_running() -> DockerClient | None:
    """Return a client if an engine answers (at DOCKER_HOST, if that is set), else None."""
    with contextlib.suppress(DockerException, RequestException):
        client = _client()
        client.ping()
        return client
    return None


@cache
def _client() -> DockerClient:
    return docker.from_env(timeout=120)


def start(say: Say = quiet) -> None:
    """Start the engine and wait until it answers: through systemd if that runs, or else directly."""
    if os.environ.get("DOCKER_HOST"):
        raise Failed(f"no container engine responds at DOCKER_HOST={os.environ['DOCKER_HOST']}")
    if os.geteuid() != 0:
        raise Failed(
            "no container engine responds to this user",
            "start docker and join its group, or run this as root",
        )
    daemon = ensure_program("dockerd", "docker.io", "iptables", say=say)
    ensure_program("iptables", "iptables", say=say)
    _check_iptables()
    say(f"starting the container engine (log: {LOG})")
    if presence.is_dir(Path("/run/systemd/system")):
        sh(["systemctl", "start", "docker"])
        _await_engine(None)
    else:
        _await_engine(_spawn(daemon))


def _check_iptables() -> None:
    """Check that the kernel takes NAT rules: without them the engine dies at its first network."""
    try:
        sh(["iptables", "-t", "nat", "-L", "-n"])
    except Failed as error:
        hint = (
            "the kernel needs nf_tables or ip_tables with NAT; or try `update-alternatives --config iptables`"
        )
        raise Failed(f"the container network needs iptables, which failed: {error.message}", hint) from error


def _spawn(daemon: str) -> subprocess.Popen[bytes]:
    """Run dockerd in a session of its own: it outlives us, and no Ctrl-C reaches it."""
    open_flags = os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_NOFOLLOW
    with os.fdopen(os.open(LOG, open_flags, 0o600), "ab") as log:
        return subprocess.Popen(  # noqa: S603 - a fixed program
            [daemon], stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True
        )


def _await_engine(process: subprocess.Popen[bytes] | None) -> None:
    deadline = time.monotonic() + START_SECONDS
    while connect_if_running() is None:
        if process is not None and process.poll() is not None:
            raise Failed(
                f"dockerd exited with code {process.returncode}: {_last_error()}", f"see its log: {LOG}"
            )
        if time.monotonic() > deadline:
            raise Failed(
                f"the container engine did not respond within {START_SECONDS:.0f} s", f"see its log: {LOG}"
            )
        time.sleep(0.3)


def _last_error() -> str:
    lines = LOG.read_text(encoding="utf-8", errors="replace").strip().splitlines()
    return lines[-1] if lines else "no message"
