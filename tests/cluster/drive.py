"""Run the program as an operator does, and inspect the nodes directly."""

import difflib
import fcntl
import hashlib
import json
import os
import re
import signal
import ssl
import subprocess
import sys
import sysconfig
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from cryptography import x509

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Lab, LabNode, each
from etcdctl_remote.plan.journal_entries import journal_path
from etcdctl_remote.tasks import namespace
from tests.journals import read
from tests.waiting import PATIENCE

from . import secrets
from .fork_server import ForkedProcess

ROOT = Path(__file__).parents[2]
PROGRAM = (sys.executable, "-c", "from etcdctl_remote.program import main; main()")
"""The equivalent of the installed console script."""
AS_NEW_PROCESS = ("env", *PROGRAM)
"""`PROGRAM` as a new process, as users start it. The kernel does not see the arguments of a fork from `fork_server`."""
HIGH_PRIORITY = ("nice", "-n", "-15", *PROGRAM)
"""`PROGRAM` with a high priority, so that other load on the machine does not distort its timing."""
INVOKE = (sys.executable, "-m", "invoke")
"""What an operator types in a checkout."""
Factory = Callable[..., Lab]
"""The fixture `lab_factory`."""
LEAVES = ("server", "peer", "etcdctl")
PKI = "/etc/etcd/pki/current"
MAKE_BLANK = """systemctl kill -s KILL etcd; systemctl disable -q --now etcd
rm -rf /etc/etcd /var/lib/etcd /etc/systemd/system/etcd.service /usr/local/bin/etcd*; systemctl daemon-reload"""
"""Makes a node look like a new machine that has the same address and the release."""
ERROR = {"error", "error_code", "hint", "hosts", "host_codes"}
"""The keys of an error as JSON."""

_NEED_NO_INVENTORY = ("init", "lab.", "salvage", "overview")
_TASKS = "|".join(re.escape(name) for name in namespace.task_names if not name.startswith(_NEED_NO_INVENTORY))
_BLOCK = re.compile(r"(?<=\n\n)→ .*(?:\n  .*)*")
"""One piece of advice of `status`: a line with an arrow, and the indented lines below it."""
_STRAY = re.compile(r"Enter PEM pass phrase|^\S+\.py:[0-9]+: \w*Warning: ", re.M)
"""Prompts and warnings that libraries print, which must not reach the user."""
_PRINTED = re.compile(rf"`(?:{_TASKS})(?: -[^`]*)?`")
"""A task in backticks that needs an inventory, with its flags."""

# One line for each path: type, permissions, modification time, and checksum or link target. Files above 1 MiB (programs,
# etcd's logs and databases: 190 MB a node) are not hashed. Their size and their ctime (%C), which nobody can set, stand
# in for the content.
_LISTING = r"""
cd / && find etc usr/local opt var/lib -xdev \( -path var/lib/etcd -o -path 'var/lib/etcd*' -o ! -path 'var/lib/*' \) \
  \( -type f -size +1024k -printf '%p|%y %m %u:%g %T@ %C@ %s\n' -o -printf '%p|%y %m %u:%g %T@ %l\n' \) | LC_ALL=C sort
find /etc /usr/local /opt /var/lib/etcd* -xdev -type f -size -1025k -print0 2>/dev/null | LC_ALL=C sort -z |
  xargs -0r sha256sum | sed 's/^\([0-9a-f]*\)  /\1|/'
"""


@dataclass(frozen=True)
class Done:
    """How one run of the program ended."""

    code: int
    out: str
    err: str
    seconds: float

    def json(self) -> Any:
        """Parse standard output, which must be exactly one JSON document."""
        return json.loads(self.out)

    @property
    def codes(self) -> set[str]:
        """All codes in the JSON of a run with `-o json`: of its error, hosts, advice, risks, dangers and so on."""
        return set(_codes_in(self.json()))

    @property
    def hosts(self) -> dict[str, str]:
        """What the error of a run with `-o json` says about each host."""
        return dict(self.json()["hosts"])

    @property
    def host_codes(self) -> dict[str, str]:
        """The code that the error of a run with `-o json` gives each host."""
        return dict(self.json()["host_codes"])

    @property
    def commands(self) -> list[str]:
        """The commands that the run has advised, in their order. Messages have them in backticks."""
        return re.findall(r"`([^`\n]+)`", f"{self.out}\n{self.err}")

    def __str__(self) -> str:
        return f"exit {self.code} after {self.seconds:.1f} s\n--- stdout\n{self.out}\n--- stderr\n{self.err}"


def _codes_in(value: Any, key: str = "") -> Iterator[str]:
    is_code = key.rpartition("_")[2] in ("code", "codes")
    if isinstance(value, dict):
        for name, inner in value.items():
            yield from _codes_in(inner, key if is_code else name)
    elif isinstance(value, list):
        for inner in value:
            yield from _codes_in(inner, key)
    elif is_code and isinstance(value, str):
        yield value


class Started(ForkedProcess):
    """A running process of the program, with its own temporary folder."""

    inventory: Path
    temporary: Path
    released: bool = False
    """Whether it runs a released version instead of this checkout."""


def start(
    lab: Lab,
    *words: str,
    program: Sequence[str] = PROGRAM,
    env: Mapping[str, str] | None = None,
    inventory: Path | None = None,
) -> Started:
    """Start the program on a lab's inventory, with no terminal."""
    inventory_path = inventory or lab.inventory
    inventory_flag = "--file" if words[0] == "overview" else "-i"
    command = [*program, *words, inventory_flag, str(inventory_path)]
    path = os.pathsep.join(filter(None, [str(ROOT), os.environ.get("PYTHONPATH", "")]))
    temporary = secrets.temporary(inventory_path)
    process = Started(
        command,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
        cwd=ROOT,
        env={
            **os.environ,
            "PYTHONPATH": path,
            "PYTHONFAULTHANDLER": "1",
            "TMPDIR": str(temporary),
            **(env or {}),
        },
    )
    process.inventory = inventory_path
    process.temporary = temporary
    process.released = sys.executable not in program
    return process


def interrupt(process: Started) -> Done:
    """Press Ctrl-C, once; `seconds` is how long the program took to end."""
    process.send_signal(signal.SIGINT)
    return finish(process)


def suspend(process: Started) -> None:
    """Send SIGSTOP, but not while the program has the journal locked: that would block every other run."""
    with journal_path(process.inventory).open() as journal:
        fcntl.flock(journal, fcntl.LOCK_EX)
        process.send_signal(signal.SIGSTOP)


def await_event(lab: Lab, process: Started, event: str, text: str = "", runs: int = 0) -> None:
    """Wait until the journal has an event that contains `text`. The first `runs` runs are ignored."""
    journal = journal_path(lab.inventory)
    deadline = time.monotonic() + 4 * PATIENCE
    while time.monotonic() < deadline:
        # Read the whole file and drop the last line, which may be only half written.
        lines = journal.read_text("utf-8").split("\n")[:-1] if journal.exists() else []
        entries = [json.loads(line) for line in lines]
        earlier_runs = list(dict.fromkeys(entry["run"] for entry in entries))[:runs]
        for entry in entries:
            if entry["run"] not in earlier_runs and entry["event"] == event and text in json.dumps(entry):
                return
        if process.poll() is not None:
            raise AssertionError(f"it ended before {event} {text}: {finish(process)}")
        time.sleep(0.01)
    raise AssertionError(f"no {event} {text}: {read(journal)[-3:]}")


def finish(process: Started, timeout: float = 4 * PATIENCE) -> Done:
    """Wait for a started program, and assert that its output, journal and temporary files have no private key.

    A program that hangs gets SIGABRT, so that it prints the stack of each thread.
    """
    began = time.monotonic()
    try:
        out, err = process.communicate(timeout=timeout)
    except subprocess.TimeoutExpired:
        process.send_signal(signal.SIGABRT)
        out, err = process.communicate()
        raise AssertionError(f"still running after {timeout:.0f} s\n{out}\n{err}") from None
    done = Done(process.returncode, out, err, time.monotonic() - began)
    assert_no_leak(process.inventory, process.temporary, done)
    if process.released:
        return done
    done = without_inventory(process.inventory, done)
    return replace(done, out=unfold_blocks(done.out))


def unfold_blocks(text: str) -> str:
    """Put each block of `status` on one line, so that a test can look for several words in one line."""

    def as_line(block: re.Match[str]) -> str:
        return " ".join(re.sub(r"\n +then ", ", then ", block[0].replace("\n  fix ", " ")).split())

    return _BLOCK.sub(as_line, text)


def without_inventory(inventory: Path, done: Done) -> Done:
    """Assert that every printed command names the inventory. Then remove that flag, so that tests quote short commands."""
    flag = f" -i {inventory}`"
    output = f"{done.out}\n{done.err}"
    assert [command for command in _PRINTED.findall(output) if " -i " not in command] == [], done
    return replace(done, out=done.out.replace(flag, "`"), err=done.err.replace(flag, "`"))


def assert_no_leak(inventory: Path, temporary: Path, done: Done) -> None:
    """Assert that a run has leaked no private key, and has removed its temporary files unless it was killed."""
    assert not _STRAY.search(f"{done.out}\n{done.err}"), done
    journal = journal_path(inventory)
    keys = secrets.Keys.below(inventory.parent / "certs")
    journal_bytes = journal.read_bytes() if journal.is_file() else b""
    assert not keys.shown_in(f"{done.out}\n{done.err}\n".encode() + journal_bytes), "a private key was told"
    remaining_files = list(temporary.iterdir())
    assert done.code == -signal.SIGKILL or not remaining_files, remaining_files
    assert not secrets.files_with(keys, temporary)


def run(
    lab: Lab,
    *words: str,
    program: Sequence[str] = PROGRAM,
    env: Mapping[str, str] | None = None,
    inventory: Path | None = None,
) -> Done:
    """Run one task, and accept any exit code."""
    return finish(start(lab, *words, program=program, env=env, inventory=inventory))


def must(lab: Lab, *words: str, program: Sequence[str] = PROGRAM, inventory: Path | None = None) -> Done:
    """Run one task that has to succeed."""
    done = run(lab, *words, program=program, inventory=inventory)
    assert done.code == 0, done
    return done


def deploy(lab: Lab) -> Done:
    """Deploy without a question. One or two members tolerate no failure, so that also needs `--confirm`."""
    confirm = ("--confirm", lab.name) if len(lab.nodes) < 3 else ()
    return must(lab, "deploy", "-y", *confirm)


def document(lab: Lab, *words: str) -> Any:
    """Run a task that has to succeed, and return its JSON."""
    return must(lab, *words, "-o", "json").json()


def ends(
    lab: Lab, exit_code: int, *words: str, codes: str = "", naming: Sequence[str] = (), **options: Any
) -> Done:
    """Run a task with `-o json`. Assert its exit code, and that it gives each of `codes`, which spaces separate.

    `naming` has the values that its messages must carry whatever their wording, such as a path or a flag.
    """
    done = run(lab, *words, "-o", "json", **options)
    assert done.code == exit_code, done
    assert set(codes.split()) <= done.codes, done
    assert [value for value in naming if value not in done.out + done.err] == [], done
    return done


def assert_converged(lab: Lab) -> None:
    """Assert that nothing is left to do."""
    assert document(lab, "plan")["stages"] == []


def site_packages() -> Path:
    return Path(sysconfig.get_path("purelib"))


# -- the inventory -------------------------------------------------------------------------


def edit(lab: Lab, **sections: str) -> None:
    """Add or replace top-level keys of the inventory, each one line of YAML."""
    lines = []
    in_replaced_section = False
    for line in lab.inventory.read_text(encoding="utf-8").splitlines():
        if not line.startswith(" "):
            in_replaced_section = line.partition(":")[0] in sections
        if not in_replaced_section:
            lines.append(line)
    lines += [f"{key}: {value}" for key, value in sections.items()]
    lab.inventory.write_text("\n".join(lines) + "\n", encoding="utf-8")


def shorten_connect_timeout(lab: Lab) -> None:
    """Lower the SSH timeout from ten seconds to six, for tests that switch a host off. Call it once for an inventory."""
    text = lab.inventory.read_text(encoding="utf-8")
    assert text.count("ssh: {") == 1
    lab.inventory.write_text(text.replace("ssh: {", "ssh: {timeout: 6, "), encoding="utf-8")


def edit_node(lab: Lab, name: str, value: str) -> None:
    """Replace one node's entry in the inventory."""
    text = lab.inventory.read_text(encoding="utf-8")
    new, count = re.subn(rf"^  {name}: .*$", f"  {name}: {value}", text, flags=re.MULTILINE)
    assert count == 1, text
    lab.inventory.write_text(new, encoding="utf-8")


def list_only_nodes(lab: Lab, *names: str) -> None:
    """Replace the inventory's nodes with these nodes of the lab."""
    text = lab.inventory.read_text(encoding="utf-8")
    lines = "".join(f"  {name}: {lab.node(name).address}\n" for name in names)
    new, count = re.subn(r"(?:^  n\d+: .*\n)+", lines, text, flags=re.MULTILINE)
    assert count == 1, text
    lab.inventory.write_text(new, encoding="utf-8")


# -- the cluster ---------------------------------------------------------------------------


def put(node: LabNode, key: str, value: str) -> None:
    """Write a key with the node's `etcdctl.sh`. Raises Failed if the write is not acknowledged."""
    assert execute(node, 'etcdctl.sh put "$1" "$2"', key, value).strip() == "OK"


def get(node: LabNode, key: str) -> str:
    """Read a key by a linearizable read on this node; empty if it is not there."""
    return execute(node, 'etcdctl.sh get --print-value-only "$1"', key).strip()


def stop_members(*nodes: LabNode) -> None:
    """Stop etcd on these nodes by hand."""
    each(nodes, lambda node: execute(node, "systemctl stop etcd"))  # systemd's words


def pids(lab: Lab) -> dict[str, int]:
    """Return the process id of etcd on each node, 0 where it does not run."""
    outputs = each(lab.nodes, lambda node: execute(node, "systemctl show -P MainPID etcd.service"))
    return {node.name: int(pid) for node, pid in zip(lab.nodes, outputs, strict=True)}


COUNT_STARTS = r"""journalctl --sync; journalctl -q -u etcd.service --no-pager -o cat | awk '
/^panic: failed to find local ID in cluster members/ { removed = 1 }
/the member has been permanently removed from the cluster/ { removed = 1 }
/^etcd.service: Scheduled restart job/ { again = removed }
/^Starting / { if (!again) count++; removed = again = 0 }
END { print count + 0 }'"""


def start_counts(lab: Lab) -> dict[str, int]:
    """Count on each node how often systemd has started etcd, by its journal.

    A member that has been removed ends by itself, but not always with exit code 0: it panics if it is asked for its
    status just then, or reports "listener failed". systemd's retries of such a former member do not count.
    """
    counts = each(lab.nodes, lambda node: execute(node, COUNT_STARTS))
    return {node.name: int(count) for node, count in zip(lab.nodes, counts, strict=True)}


def in_one_term[Observation](lab: Lab, observe: Callable[[], Observation]) -> tuple[str, Observation]:
    """Call `observe` until no election interrupts it, as a busy machine causes some. Return the leader and the result."""
    for _ in range(10):
        leader, terms = _leader_and_terms(lab)
        observation = observe()
        if leader and _leader_and_terms(lab) == (leader, terms):
            return leader, observation
    raise AssertionError("they elect anew all the time")


def _leader_and_terms(lab: Lab) -> tuple[str, list[int]]:
    status = document(lab, "status")
    return status["leader"], [member["raft_term"] for member in status["members"]]


def certificates(lab: Lab) -> dict[str, int]:
    """Return the serial of each leaf on each node, by `node/leaf`."""
    serials: dict[str, int] = {}
    for node in lab.nodes:
        for leaf in LEAVES:
            pem = execute(node, 'cat "$1"', f"{PKI}/{leaf}.crt")
            assert pem.startswith("-----BEGIN"), f"{node.name}: {leaf}.crt: {pem!r}"
            serials[f"{node.name}/{leaf}"] = x509.load_pem_x509_certificate(pem.encode()).serial_number
    return serials


def served_certificate(node: LabNode, port: int) -> x509.Certificate:
    """Return the certificate that a node serves on a port."""
    pem = ssl.get_server_certificate((node.address, port), timeout=10)
    return x509.load_pem_x509_certificate(pem.encode())


# -- file systems --------------------------------------------------------------------------


def files(node: LabNode) -> dict[str, str]:
    """Describe every path below /etc, /usr/local, /opt and /var/lib/etcd* in one line each."""
    listing: dict[str, str] = {}
    for line in execute(node, _LISTING).splitlines():
        left, _, right = line.partition("|")
        if left.startswith(("etc", "usr", "opt", "var")):
            listing[f"/{left}"] = right
        else:
            # A file that was created after the first listing has only its checksum.
            listing[right] = f"{listing.get(right, '')} {left}"
    return listing


def all_files(lab: Lab) -> dict[str, str]:
    """List the files of every node, by `node:path`."""
    listings = each(lab.nodes, files)
    return {
        f"{node.name}:{path}": line
        for node, listing in zip(lab.nodes, listings, strict=True)
        for path, line in listing.items()
    }


def folder(path: Path) -> dict[str, str]:
    """Describe every path in a local folder: mode, owner, modification time and checksum."""
    listing = {}
    for entry in sorted(path.rglob("*")):
        stat = entry.lstat()
        content = hashlib.sha256(entry.read_bytes()).hexdigest() if entry.is_file() else ""
        listing[str(entry)] = f"{stat.st_mode:o} {stat.st_uid} {stat.st_mtime_ns} {content}"
    return listing


def differences(before: Mapping[str, str], after: Mapping[str, str]) -> str:
    """Return a diff of two listings; empty if they are equal."""
    diff = difflib.unified_diff(_lines(before), _lines(after), "before", "after", n=0, lineterm="")
    return "\n".join(diff)


def _lines(listing: Mapping[str, str]) -> list[str]:
    return [f"{path} {line}" for path, line in sorted(listing.items())]


def changed_paths(before: Mapping[str, str], after: Mapping[str, str]) -> set[str]:
    """Return the paths that were added, removed or changed."""
    return {path for path in before.keys() | after.keys() if before.get(path) != after.get(path)}


def leftovers(lab: Lab) -> list[str]:
    """List what an interrupted run may leave behind: temporary files, partly unpacked releases, archives."""
    script = r"""find /etc /usr/local /opt /run -xdev \( -name '.etcdctl-remote*' -o -name 'etcdctl-remote.??????' \
        -o -name '*.part-*' -o -name '*.new.*' -o -name '*.broken.*' -o -name 'etcd-v*.tar.gz' \)"""
    listings = each(lab.nodes, lambda node: execute(node, script).split())
    return [f"{node.name}:{path}" for node, paths in zip(lab.nodes, listings, strict=True) for path in paths]


@contextmanager
def assert_untouched(lab: Lab, but: str = "") -> Iterator[None]:
    """Assert that no file or etcd process changes during the block, except each `node:path` that matches `but`.

    A running member may write to its data directory at any time.
    """

    def watched_files() -> dict[str, str]:
        return {path: line for path, line in all_files(lab).items() if not but or not re.search(but, path)}

    files_before = watched_files()
    pids_before = pids(lab)
    yield
    files_after = watched_files()
    pids_after = pids(lab)
    changes = differences(files_before, files_after)
    assert changes == "", changes
    assert pids_after == pids_before


def assert_line(done: Done, *words: str) -> None:
    """Assert that one line on standard error contains all these words."""
    assert list(lines_with(done.err, *words)), f"no line has all of {words}\n{done}"


def lines_with(text: str, *words: str) -> Iterable[str]:
    """Yield the lines that hold all the words."""
    return (line for line in text.splitlines() if all(word in line for word in words))
