"""Record the arguments of every process that starts, with the kernel's audit or else by polling /proc.

The audit reports every process on this machine and in its containers. It needs root, and nobody else may be using it.
Polling can miss a process that lives for a few milliseconds, so the result says which method was used.
"""

import os
import platform
import re
import socket
import struct
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path
from threading import Event, Thread
from typing import NamedTuple

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import LabNode

EXECUTED = 1309
"""The type of the audit message that has a program's arguments. This constant and the next ones are from linux/audit.h."""
_ERROR = 2
_GET = 1000
_SET = 1001
_ADD_RULE = 1011
_DELETE_RULE = 1012
_REQUEST_ACK = 5
_AUDIT = 9
_FORCED_BUFFER = 33
_ENABLED = 1
_PID = 4
_BACKLOG = 16
_EXIT = 4
_ALWAYS = 2
_SUCCESS = 104
_EQUAL = 0x40000000
_EXEC = {"x86_64": (59, 322), "aarch64": (221, 281)}
"""The numbers of execve and execveat."""
_HEADER = struct.Struct("=IHHII")
_STATUS = struct.Struct("=8I")
_RULE = struct.Struct("=3I64I64I64I64II")
_WORD = re.compile(rb' a\d+(?:\[\d+\])?=(?:"([^"]*)"|([0-9A-F]+))')
_TIME = re.compile(rb"audit\((\d+\.\d+):")
_BOOT = "/proc/sys/kernel/random/boot_id"
BY_AUDIT = "the kernel's audit"


@dataclass
class RecordedArguments:
    """The recorded arguments. They are complete once the watch has ended."""

    texts: list[bytes] = field(default_factory=list)
    by: str = ""
    """The method that recorded them. Only the audit misses no process."""


@contextmanager
def recording_arguments(node: LabNode) -> Iterator[RecordedArguments]:
    """Collect the arguments of all processes, here and on a node, while something runs."""
    ended = Event()
    obstacle = why_no_audit(node)
    recorded = RecordedArguments(by=f"looking at /proc, for {obstacle}" if obstacle else BY_AUDIT)
    with ExitStack() as stack:
        collectors: list[Callable[[], None]] = [
            lambda: _poll_locally(recorded, ended),
            lambda: _poll_node(node, recorded, ended),
        ]
        if not obstacle:
            audit = stack.enter_context(_audit())
            collectors = [lambda: audit.listen(recorded, ended)]
        threads = [Thread(target=collector) for collector in collectors]
        for thread in threads:
            thread.start()
        try:
            yield recorded
        finally:
            ended.set()
            for thread in threads:
                thread.join()


def why_no_audit(node: LabNode) -> str:
    """Return why the kernel's audit cannot report a node's processes; empty if it can."""
    if Path(_BOOT).read_text() != execute(node, f"cat {_BOOT}"):
        return "the node runs on another machine"
    if platform.machine() not in _EXEC:
        return f"nobody has looked up the system calls of {platform.machine()}"
    try:
        with _audit_socket() as audit:
            status = audit.status()
    except OSError as error:
        return f"the audit says {error}"
    return "somebody uses the audit" if status.pid or status.enabled else ""


def _poll_locally(recorded: RecordedArguments, ended: Event) -> None:
    command_lines: set[bytes] = set()
    while not ended.wait(0.005):
        for path in Path("/proc").glob("[0-9]*/cmdline"):
            with suppress(OSError):
                command_lines.add(path.read_bytes())
    recorded.texts.extend(command_lines)


def _poll_node(node: LabNode, recorded: RecordedArguments, ended: Event) -> None:
    while not ended.is_set():
        recorded.texts.append(execute(node, "cat /proc/[0-9]*/cmdline 2>/dev/null || :").encode())


@contextmanager
def _audit_socket() -> Iterator[_Audit]:
    """Open a netlink socket to the kernel's audit. Raises OSError if that is not possible."""
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, _AUDIT) as sock:
        sock.bind((0, 0))
        sock.settimeout(0.3)
        sock.setsockopt(socket.SOL_SOCKET, _FORCED_BUFFER, 1 << 26)
        yield _Audit(sock)


@contextmanager
def _audit() -> Iterator[_Audit]:
    """Have the kernel report every program that starts during the block."""
    with _audit_socket() as audit:
        rule = _rule()
        before = audit.status()
        audit.set(enabled=1, pid=os.getpid(), backlog=1 << 16)
        with suppress(FileExistsError):  # a killed run may have left the rule
            audit.ask(_ADD_RULE, rule)
        try:
            yield audit
        finally:
            audit.ask(_DELETE_RULE, rule)
            audit.set(enabled=0, pid=0, backlog=before.backlog_limit)
        assert audit.status().lost == before.lost, "the kernel could not tell of all"


def _rule() -> bytes:
    """Build the audit rule that matches every successful execve and execveat."""
    calls = [0] * 64
    fields = [0] * 64
    values = [0] * 64
    for number in _EXEC[platform.machine()]:
        calls[number // 32] |= 1 << number % 32
    fields[0] = _SUCCESS
    values[0] = 1
    operators = [_EQUAL] * 64
    field_count = 1
    text_length = 0
    return _RULE.pack(_EXIT, _ALWAYS, field_count, *calls, *fields, *values, *operators, text_length)


class _Status(NamedTuple):
    """The first fields of `struct audit_status`."""

    mask: int
    enabled: int
    failure: int
    pid: int
    rate_limit: int
    backlog_limit: int
    lost: int
    backlog: int


class _Audit:
    """A netlink connection to the kernel's audit."""

    def __init__(self, sock: socket.socket) -> None:
        self.socket = sock
        self.number = 0

    def listen(self, recorded: RecordedArguments, ended: Event) -> None:
        """Record audit messages until all from before the end of the watch have arrived."""
        last = float("inf")
        while True:
            if ended.is_set() and last == float("inf"):
                last = time.time()
            try:
                kind, _, content = self._receive()
            except TimeoutError:
                if ended.is_set():
                    return
                continue
            if kind == EXECUTED:
                recorded.texts.append(decode_arguments(content))
            stamp = _TIME.search(content)
            if stamp and float(stamp[1]) > last:
                return

    def status(self) -> _Status:
        return _Status(*_STATUS.unpack_from(self.ask(_GET)))

    def set(self, enabled: int, pid: int, backlog: int) -> None:
        """Turn the audit on or off, and set the process that receives its messages."""
        self.ask(_SET, _STATUS.pack(_ENABLED | _PID | _BACKLOG, enabled, 0, pid, 0, backlog, 0, 0))

    def ask(self, kind: int, content: bytes = b"") -> bytes:
        """Send a request and wait for its acknowledgement. Audit messages that arrive meanwhile are dropped."""
        self.number += 1
        size = _HEADER.size + len(content)
        self.socket.send(_HEADER.pack(size, kind, _REQUEST_ACK, self.number, 0) + content)
        answer = b""
        acknowledged = False
        while not acknowledged or (kind == _GET and not answer):
            tag, number, content = self._receive()
            if number == self.number and tag == _ERROR:
                code = -struct.unpack_from("=i", content)[0]
                if code:
                    raise OSError(code, os.strerror(code))
                acknowledged = True
            elif number == self.number and tag == kind:
                answer = content
        return answer

    def _receive(self) -> tuple[int, int, bytes]:
        data = self.socket.recv(1 << 16)
        _, kind, _, number, _ = _HEADER.unpack_from(data)
        return kind, number, data[_HEADER.size :]


def decode_arguments(record: bytes) -> bytes:
    """Decode the arguments in an audit record, which has each of them as plain text or in hexadecimal."""
    matches = _WORD.findall(record)
    return b"\n".join(plain or bytes.fromhex(digits.decode()) for plain, digits in matches)
