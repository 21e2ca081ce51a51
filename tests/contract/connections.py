"""Timeouts, prompts and fixture types for tests that connect to a real sshd."""

import signal
from collections.abc import Callable

from etcdctl_remote.remote.fleet import Fleet
from etcdctl_remote.remote.ssh_host import SshHost
from etcdctl_remote.remote.wire import Timeouts
from etcdctl_remote.values.secret import Secret
from tests.contract.sshd import Sshd
from tests.waiting import PATIENCE

QUICK = Timeouts(connect=5.0, ask_after=0.5, lost_after=2.0)
"""Use these only for a peer that never answers again. On a busy machine, a live peer may be silent for 2 s too."""
PATIENT = Timeouts(connect=PATIENCE, lost_after=PATIENCE)
Start = Callable[..., Sshd]
Connect = Callable[..., Fleet]


def freeze(server: Sshd, host: SshHost) -> None:
    """Stop the server's sessions with SIGSTOP, and only then shorten the host's timeouts."""
    server.signal_sessions(signal.SIGSTOP)
    host.link.patience = QUICK


class RecordingPrompt:
    """Answers prompts, and remembers them."""

    def __init__(self, answer: str) -> None:
        self.answer = answer
        self.prompts = list[str]()

    def __call__(self, prompt: str) -> Secret:
        self.prompts.append(prompt)
        return Secret(self.answer.encode())
