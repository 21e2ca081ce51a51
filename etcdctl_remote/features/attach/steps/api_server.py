"""Stop and start Kubernetes' API server on a member's host. During a restore, it would serve its stale caches."""

from dataclasses import dataclass
from typing import Literal

from .... import scripts
from ....errors import TimedOut
from ....plan.step import Progress
from ....remote.host import Command, Host
from ....remote.runners import API_SERVER

SECONDS = 120
"""Seconds to wait for the API server. kubelet may need 20 to notice a change, and gives a pod 30 to end."""
SEE_KUBELET = "`sudo journalctl -u kubelet -n 50` on that host shows why"


@dataclass(frozen=True)
class StopApiServer:
    """Stop the API server's static pod, and wait until the process has ended."""

    host: str

    disturbs = None  # is about a client

    def __str__(self) -> str:
        return f"stop the API server, by moving its manifest to {API_SERVER.stopped_manifest}"

    def run(self, host: Host, progress: Progress) -> None:
        host.run(API_SERVER.stop_command())
        if not wait_for_api_server(host, "ended"):
            raise TimedOut(f"{self.host}: kube-apiserver still runs after {SECONDS} s", SEE_KUBELET)


@dataclass(frozen=True)
class StartApiServer:
    """Put the API server's manifest back, and wait for the process."""

    host: str

    disturbs = None  # is about a client

    def __str__(self) -> str:
        return "start the API server"

    def run(self, host: Host, progress: Progress) -> None:
        host.run(API_SERVER.start_command())
        if not wait_for_api_server(host, "running"):
            raise TimedOut(f"{self.host}: kube-apiserver has not started after {SECONDS} s", SEE_KUBELET)


def wait_for_api_server(host: Host, state: Literal["running", "ended"]) -> bool:
    """Wait until the API server's process is in this state; False if the time is up."""
    values = ("kube-apiserver", state, str(SECONDS))
    wait = Command(
        scripts.load("attach/await_process"), values, "wait for kubelet", writes=False, timeout=3 * SECONDS
    )
    return host.run(wait, check=False).exit == 0
