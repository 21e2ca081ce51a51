"""Check by its system calls that a script syncs each change before anything depends on it.

The model assumes no more than POSIX promises. A file's content, owner and mode are on the disk after a sync of that
file, and a new, renamed or removed name after a sync of its directory. These are faults:

- A file takes its place before its content is synced.
- A program changes a name, or systemctl is called, while the change of an earlier program is not synced.
- The script succeeds while a change is not synced.
- A whole file system is synced.
"""

import os
import re
import shutil
import warnings
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from etcdctl_remote import scripts

TEMPORARY = re.compile(r"\.new(/|\.\d|$)|\.etcdctl-remote|/snapshot\.\w{6}|/etcdctl-remote\.[\w.-]+/")
"""Names on which nothing depends until they are renamed."""
NEVER_SYNCED = re.compile(r"^/(proc|run|dev(?!/shm))/|\.tar\.gz|\.part-|/(sh-thd|tmp)\.")
"""Paths that are not on a disk, the archives of `files/upload.sh`, and the shell's own temporary files."""
TRIALS = ("attach/trial", "install/trial", "install/rehearse")
"""These scripts work below /run, which their tests replace with a folder on a disk."""
UNITS = "/etc/systemd/system"

_CALLS = "/^(open|creat|mkdir|rmdir|unlink|rename|link|symlink|[fl]?ch(own|mod|dir)|f(data)?sync|sync(fs)?|execve)(at2?)?$"
_LINE = re.compile(r"(?P<pid>\d+) +(?P<name>\w+?)(at2?)?\((?P<arguments>.*)\) += \d+(<(?P<opened>[\\\w]+)>)?")
_PATH = re.compile(r'<(?P<descriptor>[\\\w]+)>(, "(?P<below>[\\\w]*)")?|"(?P<plain>[\\\w]*)"')
_WORKING_DIRECTORY = re.compile(r"AT_FDCWD<([\\\w]+)>")


def applies_to(script: str) -> bool:
    """Whether a script changes files on a disk. `tests/unit/scripts/test_durable.py` checks that no other script does."""
    return "sync_paths()" in script and script not in map(scripts.load, TRIALS)


def with_strace(command: list[str], trace: Path) -> list[str]:
    """Put strace before a command. The command keeps its process id, and stops only at the calls that are traced."""
    strace = shutil.which("strace")
    assert strace, "there is no strace: scripts/setup installs it"
    flags = ["-DD", "-f", "--seccomp-bpf", "-q", "-y", "-xx", "--signal=none"]
    return [strace, *flags, f"--trace={_CALLS}", f"--output={trace}", *command]


def find_faults(trace: Path) -> list[str]:
    """Replay the trace that a `with_strace` command wrote, and return its faults."""
    text = trace.read_text("ascii")
    if re.search(r"\(AT_FDCWD, .* = \d", text):
        warnings.warn(
            "syncs are not checked: without CAP_SYS_PTRACE, strace sees no paths of other users", stacklevel=1
        )
        return []
    disk = _Disk()
    for line in _whole_lines(text):
        if call := _LINE.match(line):
            disk.apply(call)
    script_pid = text.partition(" ")[0]
    if re.search(rf"^{script_pid} +\+\+\+ exited with 0 ", text, re.M):
        disk.report(list(disk.unsynced), before="the script ends")
    return disk.faults


def _whole_lines(text: str) -> Iterator[str]:
    """Join the halves of each call that another process has interrupted."""
    beginnings: dict[str, str] = {}
    for line in text.splitlines():
        pid = line.partition(" ")[0]
        if line.endswith(" <unfinished ...>"):
            beginnings[pid] = line.removesuffix(" <unfinished ...>")
        elif " resumed>" in line:
            yield beginnings.pop(pid, "") + line.partition(" resumed>")[2]
        else:
            yield line


@dataclass(frozen=True)
class _Change:
    path: str
    synced_by: str
    """The path whose sync saves the change: the file for its content, or its directory for its name."""
    pid: str
    may_be_link: bool = False
    """A link cannot be opened, so a sync of its directory is accepted instead."""


class _Disk:
    def __init__(self) -> None:
        self.unsynced: set[_Change] = set()
        self.faults: list[str] = []
        self._working_directories: dict[str, str] = {}
        self._real_paths: dict[str, str] = {}
        """The real path of each opened path, with links resolved."""

    def apply(self, call: re.Match[str]) -> None:
        pid = call["pid"]
        paths = self._read_paths(call)
        match call["name"]:
            case "chdir" | "fchdir":
                self._working_directories[pid] = paths[0]
            case "open" | "creat":
                self._open(call, paths[0])
            case "mkdir" | "link" | "symlink":
                self._change_name(paths[-1], pid)
            case "unlink" | "rmdir":
                self.unsynced -= set(self._below(paths[0]))
                self._change_name(paths[0], pid)
            case "rename":
                self._rename(paths[0], paths[1], pid)
            case "fsync" | "fdatasync":
                self.unsynced = {change for change in self.unsynced if not self._saves(paths[0], change)}
            case "sync" | "syncfs":
                self.faults.append("a whole file system is synced")
            case "execve":
                self._execute([Path(path).name for path in paths], pid)
            case _:  # an owner or a mode
                may_be_link = call["name"] == "lchown" or "NOFOLLOW" in call["arguments"]
                self._note(_Change(paths[0], paths[0], pid, may_be_link=may_be_link))

    def report(self, changes: list[_Change], *, before: str) -> None:
        self.faults += sorted({f"{change.path} is not synced before {before}" for change in changes})
        self.unsynced -= set(changes)

    def _read_paths(self, call: re.Match[str]) -> list[str]:
        if match := _WORKING_DIRECTORY.search(call["arguments"]):
            self._working_directories[call["pid"]] = _decode(match[1])
        paths = []
        for argument in _PATH.finditer(call["arguments"]):
            directory = _decode(argument["descriptor"]) or self._working_directories.get(call["pid"], "")
            paths.append(os.path.normpath(Path(directory, _decode(argument["below"] or argument["plain"]))))
        return paths

    def _open(self, call: re.Match[str], path: str) -> None:
        """Record a file that is opened for writing. Appends are ignored, because the tests' fake programs log that way."""
        real_path = _decode(call["opened"])
        self._real_paths[path] = real_path
        writes = call["name"] == "creat" or re.search("O_(WRONLY|RDWR).*O_(CREAT|TRUNC)", call["arguments"])
        if writes and "O_APPEND" not in call["arguments"] and real_path.startswith("/"):
            self._change_name(path, call["pid"])
            self._note(_Change(path, path, call["pid"]))

    def _rename(self, source: str, target: str, pid: str) -> None:
        moved = self._below(source)
        self.unsynced -= set(moved)
        contents = [change for change in moved if change.synced_by.startswith(source)]
        if TEMPORARY.search(target):
            for change in contents:
                path = change.path.replace(source, target)
                self._note(_Change(path, change.synced_by.replace(source, target), change.pid))
        else:
            self.report(contents, before=f"it becomes {target}")
        self._change_name(target, pid)
        self._change_name(source, pid)

    def _execute(self, words: list[str], pid: str) -> None:
        if words[0] == "systemctl":
            self.report(self._of_other_programs(pid), before="systemctl runs")
            if {"enable", "disable"} & set(words) and Path(UNITS).is_dir():
                self._change_name(f"{UNITS}/*.wants", pid)

    def _change_name(self, path: str, pid: str) -> None:
        if not TEMPORARY.search(path) and not NEVER_SYNCED.search(path):
            self.report(self._of_other_programs(pid), before=f"{path} changes")
        self._note(_Change(path, str(Path(path).parent), pid))

    def _note(self, change: _Change) -> None:
        if not NEVER_SYNCED.search(change.path):
            self.unsynced.add(change)

    def _saves(self, synced_path: str, change: _Change) -> bool:
        if change.may_be_link and str(Path(change.path).parent) == synced_path:
            return True
        return synced_path in (change.synced_by, self._real_paths.get(change.synced_by))

    def _below(self, path: str) -> list[_Change]:
        prefixes = (f"{path}/", f"{self._real_paths.get(path, path)}/")
        return [change for change in self.unsynced if f"{change.path}/".startswith(prefixes)]

    def _of_other_programs(self, pid: str) -> list[_Change]:
        return [change for change in self.unsynced if change.pid != pid and not TEMPORARY.search(change.path)]


def _decode(escaped: str | None) -> str:
    return os.fsdecode(bytes.fromhex((escaped or "").replace("\\x", "")))
