"""A fork server: the program is imported once, and forked for each run.

Most of a short command's time goes into imports, and the tests run thousands of commands. Each fork gets its own
arguments, environment, working directory and streams. It becomes a child of the test's process, which can wait for it,
stop it and kill it.
"""

import atexit
import ctypes
import functools
import gc
import importlib
import json
import os
import pkgutil
import runpy
import socket
import subprocess
import sys
import threading
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, NoReturn

import etcdctl_remote

ROOT = Path(__file__).parents[2]
ENVIRONMENT = dict(os.environ)
"""The server's environment. It is copied at import, so that it does not depend on which test starts the server."""
MAX_REQUEST = 1 << 18
"""The maximum size of a request in bytes, with its arguments and environment."""
SET_CHILD_SUBREAPER = 36
"""PR_SET_CHILD_SUBREAPER of prctl(2)."""


class ForkedProcess(subprocess.Popen[str]):
    """A `Popen` that has the fork server run this Python's `-c CODE …` or `-m MODULE …`. Other commands start as usual."""

    def _execute_child(self, *arguments: Any) -> None:
        """Request a fork instead of starting a process. The rest of `Popen` works unchanged."""
        # The positions are those in the signature of `Popen._execute_child`.
        args = arguments[0]
        folder = arguments[5]
        environment = arguments[6]
        streams = arguments[10:16]
        if args[0] != sys.executable or args[1:3] == ["-m", "invoke"]:
            super()._execute_child(*arguments)  # type: ignore[misc]
            return
        child_stdin, _, _, child_stdout, _, child_stderr = streams
        self.pid = request_fork(args[1:], str(folder), environment, [child_stdin, child_stdout, child_stderr])
        self._child_created = True
        self._close_pipe_fds(*streams)  # type: ignore[attr-defined]


def request_fork(
    words: Sequence[str], folder: str, environment: Mapping[str, str], streams: Sequence[int]
) -> int:
    """Have the fork server start a run, and return its process ID."""
    channel = start_server()
    request = json.dumps({"words": words, "folder": folder, "environment": dict(environment)}).encode()
    socket.send_fds(channel, [request], streams)
    return int(channel.recv(32))


@functools.cache
def start_server() -> socket.socket:
    """Start a fork server that ends with this process. This process becomes a subreaper, so it adopts the forks."""
    ctypes.CDLL(None).prctl(SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    here, there = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    command = [sys.executable, "-m", __name__, str(there.fileno())]
    subprocess.Popen(command, cwd=ROOT, env=ENVIRONMENT, pass_fds=[there.fileno()])
    there.close()
    return here


# -- in the fork server --------------------------------------------------------------------


def load() -> None:
    """Import the whole program. Then freeze the garbage collector, so that forks keep sharing the memory pages."""
    for module in pkgutil.walk_packages(etcdctl_remote.__path__, "etcdctl_remote."):
        if not module.name.startswith(("etcdctl_remote.features.lab", "etcdctl_remote.__main__")):
            importlib.import_module(module.name)
    importlib.import_module("jinja2")
    gc.collect()
    gc.freeze()


def serve(channel: socket.socket) -> None:
    """Fork a run for each request, until the socket is closed."""
    while True:
        request, streams, _, _ = socket.recv_fds(channel, MAX_REQUEST, 3)
        if not request:
            return
        reader, writer = os.pipe()
        intermediate = os.fork()
        if intermediate == 0:
            run = os.fork()
            if run == 0:
                run_request(json.loads(request), streams)
            os.write(writer, str(run).encode())
            os._exit(0)  # orphans the run, so that the test's process adopts it
        os.waitpid(intermediate, 0)
        channel.send(os.read(reader, 32))
        for descriptor in (reader, writer, *streams):
            os.close(descriptor)


def run_request(request: Mapping[str, Any], streams: Sequence[int]) -> NoReturn:
    """In the fork, take over the request's streams, folder and environment, run its command, and exit."""
    for number, stream in enumerate(streams):
        os.dup2(stream, number)
    os.closerange(3, 256)
    os.chdir(request["folder"])
    os.environ.clear()
    os.environ.update(request["environment"])
    try:
        interpret(*request["words"])
    except SystemExit as ended:
        exit_quickly(ended.code)
    exit_quickly(0)


def interpret(option: str, target: str, *words: str) -> None:
    """Run `-c CODE …` or `-m MODULE …`."""
    sys.argv = [target, *words]
    if option == "-c":
        exec(compile(target, "<string>", "exec"), {"__name__": "__main__"})  # noqa: S102 - as Python itself would
    else:
        runpy.run_module(target, run_name="__main__", alter_sys=True)


def exit_quickly(code: str | int | None) -> NoReturn:
    """Exit without freeing every module, which would copy most pages of the server.

    A run that still has threads exits in the usual way: they may delay or disturb that, and a test should see it.
    """
    if threading.active_count() > 1 or not isinstance(code, int):
        sys.exit(code)
    atexit._run_exitfuncs()
    sys.stdout.flush()
    sys.stderr.flush()
    os._exit(code)


if __name__ == "__main__":
    load()
    serve(socket.socket(fileno=int(sys.argv[1])))
