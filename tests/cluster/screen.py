"""A real terminal: a shell in a tmux server of its own."""

import os
import subprocess
import sys
import tempfile
from contextlib import contextmanager
from pathlib import Path

from tests.waiting import until


class Screen:
    def __init__(self, socket):
        self._socket = socket

    def tmux(self, *words):
        command = ["tmux", "-u", "-f", os.devnull, "-S", self._socket, *words]
        return subprocess.run(command, check=True, capture_output=True, text=True).stdout

    def type(self, *keys):
        self.tmux("send-keys", *keys)

    def text(self, *, colours=False):
        return self.tmux("capture-pane", "-p", *(["-e"] if colours else [])).rstrip()

    def wait_for(self, text):
        until(lambda: text in self.text(), self.text, pause=0.1)

    def run(self, command):
        """Run a command to its end on an empty screen, and return what it shows."""
        self.type("clear", "Enter")
        until(lambda: self.text() == "$", self.text)
        self.type(command, "Enter")
        until(lambda: self.text().endswith("\n$"), self.text, pause=0.1)
        return self.text()


@contextmanager
def screen(folder, columns=80, rows=24, shell="bash --norc --noprofile", **environment):
    """Open a shell in a folder, with the program in its PATH."""
    variables = {
        "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
        "PS1": "$ ",
        "LANG": "C.UTF-8",
        **environment,
    }
    with tempfile.TemporaryDirectory() as place:
        terminal = Screen(f"{place}/tmux")
        words = ("env", *(f"{name}={value}" for name, value in variables.items()), *shell.split())
        terminal.tmux("new-session", "-d", "-x", str(columns), "-y", str(rows), "-c", str(folder), *words)
        try:
            until(terminal.text)
            yield terminal
        finally:
            terminal.tmux("kill-server")
