"""The command line, from outside: help runs no task, wrong usage exits with 2, and JSON is one document."""

import json
import os
import signal
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

import pytest

from etcdctl_remote.tasks.runner.flags import ENVIRONMENT
from tests import exit_codes
from tests.simulation.member_files import MemberData
from tests.unit.program import CHECKOUT, PROGRAM, ROOT, environment, finish, run, start
from tests.waiting import is_blocked, until

LISTED = (
    "init", "check", "plan", "deploy", "health", "status", "etcdctl", "logs", "start", "stop", "destroy",
    "audit", "lab.up", "lab.list", "lab.down",
)  # fmt: skip
MISSING_INVENTORY = ("-i", "/nonexistent/inventory.yaml")


@pytest.mark.parametrize(
    "words",
    [
        ("deploy", "--help"),
        ("deploy", "-h"),
        ("--help", "deploy"),
        ("-h", "deploy"),
        ("deploy", *MISSING_INVENTORY, "--help"),
        ("destroy", "--help"),
    ],
)
def test_help_never_does_anything(words: tuple[str, ...], tmp_path: Path) -> None:
    process = run(*words, folder=tmp_path)
    assert process.returncode == 0
    task = "destroy" if "destroy" in words else "deploy"
    assert f"Usage: etcdctl-remote {task} [FLAGS]" in process.stdout
    assert "-n, --dry-run" in process.stdout
    assert "no such file" not in process.stdout + process.stderr
    assert list(tmp_path.iterdir()) == []


@pytest.mark.parametrize(
    "words", [("deploy", "-i", "--help"), ("deploy", "--inventory", "-h"), ("logs", "--node", "--help")]
)
def test_help_in_the_place_of_a_value_does_nothing_either(words: tuple[str, ...], tmp_path: Path) -> None:
    """Invoke would take `--help` for the flag's value, and run the task (pyinvoke/invoke#982)."""
    process = run(*words, folder=tmp_path)
    assert process.returncode in (0, exit_codes.USAGE)
    assert "Traceback" not in process.stderr
    assert list(tmp_path.iterdir()) == []


@pytest.mark.parametrize(
    ("words", "expected"),
    [
        (("health", "--list"), "lab.up"),
        (("audit", "help", "--topic", "restore"), "Usage: etcdctl-remote restore"),
    ],
)
def test_list_and_help_also_work_after_a_task(words: tuple[str, ...], expected: str, tmp_path: Path) -> None:
    (tmp_path / "inventory.yaml").touch()
    process = run(*words, folder=tmp_path)
    assert process.returncode == 0, process.stderr
    assert expected in process.stdout


def test_unreadable_invoke_config_in_home_is_ignored(tmp_path: Path) -> None:
    """`sudo -u` often keeps HOME. The file is not needed, so it does not matter that it is unreadable."""
    (tmp_path / ".invoke.yaml").mkdir()  # even root cannot read a directory as a file
    process = run("audit", *MISSING_INVENTORY, folder=tmp_path, env={"HOME": str(tmp_path)})
    assert process.returncode == exit_codes.USAGE, process.stderr
    assert "no such file" in process.stderr, process.stderr


def test_list_and_version_flags_print_tasks_and_version(tmp_path: Path) -> None:
    process = run("--list", folder=tmp_path)
    assert process.returncode == 0
    assert all(f"  {task} " in process.stdout for task in LISTED)
    assert run("--version", folder=tmp_path).stdout.startswith("etcdctl-remote ")


def test_only_effective_invoke_core_options_are_offered(tmp_path: Path) -> None:
    """Invoke's options for local shell commands would have no effect, so completion does not offer them either."""
    options = "complete print-completion-script write-pyc debug list-depth list-format help list dry version"
    process = run("--complete", "--", "etcdctl-remote", "--", folder=tmp_path)
    assert {f"--{name}" for name in options.split()} == set(process.stdout.split())

    # `-R` is the short form of Invoke's `--dry`.
    process = run("-R", "deploy", *MISSING_INVENTORY, folder=tmp_path)
    assert process.returncode == exit_codes.USAGE, "deploy has a dry run of its own"
    assert "no such file" in process.stderr, "deploy has a dry run of its own"


@pytest.mark.parametrize(
    ("words", "expected"),
    [
        (("deploy", *MISSING_INVENTORY), "/nonexistent/inventory.yaml: no such file"),
        (("deploy",), "inventory.yaml: no such file"),
        (("health", "-o", "xml", *MISSING_INVENTORY), "--output xml"),
        (("deploy", "-i", "-n"), "needed value and was not given one"),
        (("destroy", "--confirm", "--yes"), "needed value and was not given one"),
        (("init", "--cluster", "demo", "--node", "-y"), "--node was given the value '-y'"),
        (("deploy", "--no-such-flag"), "--no-such-flag"),
        (("deploy", "-x"), "-x"),
        (("deploy", "now"), "now"),
        (
            ("logs", "--lines", "many", *MISSING_INVENTORY),
            "error: --lines many: must be a whole number, 1 or more",
        ),
        (("logs", "--lines=-1", *MISSING_INVENTORY), "--lines -1: must be a whole number, 1 or more"),
        (("logs", "--lines", "-5", *MISSING_INVENTORY), "--lines -5: must be a whole number, 1 or more"),
        (("logs", "--lines", "0", *MISSING_INVENTORY), "--lines 0: must be a whole number, 1 or more"),
        (("lab.up", "--nodes", "1.5"), "--nodes 1.5"),
        (("defrag", "--free", "200", *MISSING_INVENTORY), "--free 200: must be at most 100 per cent"),
        (("no-such-task",), "error: unknown task or flag: no-such-task"),
        (("--yes", "deploy"), "put --yes after the task"),
        (("etcdctl", "get", "greeting"), "in quotes after -c"),
        (("restart", "n1"), "a name needs its flag: `--node n1`"),
        (("certs", "backup", "--out", "ca.age"), "--out is a flag of `certs.backup`"),
        (("remove-node", "n1"), "a name needs its flag: `--node n1`"),
        (("certs", "renew"), "did you mean `rotate-certs`?"),
        (("certs", "rotate", "--force"), "did you mean `rotate-certs`?"),
        (("certs.renew",), "did you mean `rotate-certs`?"),
        (("renew-certs",), "did you mean `rotate-certs`?"),
        (("certs", "revok"), "did you mean `certs.revoke`?"),
        (("bakup",), "did you mean `backup`?"),
        (("backup", "lst"), "did you mean `backup.list`?"),
        (("deploy", "--yess"), "did you mean `--yes`?"),
        (("--help", "deply"), "did you mean `deploy`?"),
        ((*MISSING_INVENTORY, "health"), "/nonexistent/inventory.yaml: no such file"),
        (("health", "prod.yaml"), "`etcdctl-remote health --help` lists its flags"),
        (("backup", "--yes", *MISSING_INVENTORY), "/nonexistent/inventory.yaml: no such file"),
        (("restore", "--from"), "Flag --from needed value"),
        (("-R", "init", "--cluster", "demo", "--node", "n1=10.0.0.11"), "--dry: this task has no dry run"),
        (("--dry", "etcdctl", "-c", "put a b", *MISSING_INVENTORY), "--dry: this task has no dry run"),
        (("--prompt-for-sudo-password", "status"), "--prompt-for-sudo-password"),
        (("-T", "1", "status"), "-T"),
        (("-f", "none.yaml", "status"), "-f"),
        (("-w", "deploy"), "-w"),
    ],
)
def test_wrong_usage_exits_2(words: tuple[str, ...], expected: str, tmp_path: Path) -> None:
    process = run(*words, folder=tmp_path)
    assert process.returncode == exit_codes.USAGE, process.stderr
    assert expected in process.stderr
    assert process.stdout == ""
    assert "Traceback" not in process.stderr
    assert list(tmp_path.iterdir()) == []


@pytest.mark.parametrize(
    ("words", "task"),
    [
        (("certs.issue", "-n"), "certs.issue"),
        (("certs.init", "--certain"), "certs.init"),
        (("-x", "plan"), ""),
    ],
)
def test_an_unknown_flag_names_the_help(words: tuple[str, ...], task: str, tmp_path: Path) -> None:
    stderr = run(*words, folder=tmp_path).stderr
    # A flag before any task belongs to none, so no task's help is named.
    assert (f"`etcdctl-remote {task} --help` lists its flags" in stderr) == bool(task), stderr


def test_invalid_number_under_invoke_exits_2_without_a_traceback() -> None:
    """One line and exit 2: Invoke alone would show a traceback."""
    process = subprocess.run(
        [*CHECKOUT, "logs", "--lines", "many"], capture_output=True, text=True, env=environment(), cwd=ROOT
    )
    assert (process.returncode, process.stdout) == (exit_codes.USAGE, "")
    assert process.stderr == "error: --lines many: must be a whole number, 1 or more\n"


def test_a_wrong_number_in_json_is_one_document(tmp_path: Path) -> None:
    process = run("certs.issue", "--name", "app", "--days", "0", "-o", "json", folder=tmp_path)
    assert process.returncode == exit_codes.USAGE
    assert json.loads(process.stdout)["error"] == "--days 0: must be a whole number, 1 or more"


@pytest.mark.parametrize("task", ["check", "deploy", "status", "audit"])
def test_an_error_in_json_is_one_document(task: str, tmp_path: Path) -> None:
    process = run(task, "-o", "json", *MISSING_INVENTORY, folder=tmp_path)
    assert process.returncode == exit_codes.USAGE
    assert json.loads(process.stdout) == {
        "error": "/nonexistent/inventory.yaml: no such file",
        "hint": "go to the folder of your inventory, or give its path with -i; for a new cluster, run "
        "`init -i /nonexistent/inventory.yaml`",
        "hosts": {},
        "error_code": "usage",
        "host_codes": {},
    }
    assert "error: /nonexistent" in process.stderr


def test_the_environment_names_the_inventory(tmp_path: Path) -> None:
    names = ("inventory.yaml", "env.yaml", "flag.yaml")
    for name in names:
        (tmp_path / name).write_text(f"unknown: {name}\n")
    env = {ENVIRONMENT: "env.yaml"}
    for words, extra, chosen in (
        (("plan",), {}, "inventory.yaml"),
        (("plan",), env, "env.yaml"),
        (("plan", "-i", "flag.yaml"), env, "flag.yaml"),
    ):
        process = run(*words, folder=tmp_path, env=extra)
        assert process.returncode == exit_codes.USAGE
        # Each inventory is invalid, so the place of the error shows which one was read.
        assert [name for name in names if f"{name}:1:1" in process.stderr] == [chosen]


@pytest.mark.parametrize("output", ["text", "json"])
def test_interrupt_exits_130(output: str, tmp_path: Path) -> None:
    """Ctrl-C comes while the inventory is read from a silent pipe. There is no traceback, and no advice to continue."""
    pipe = tmp_path / "inventory.yaml"
    os.mkfifo(pipe)
    process = start("plan", "-o", output, folder=tmp_path)
    until(lambda: has_reader(pipe), "it never opened the inventory")
    until(lambda: is_blocked(process.pid))
    process.send_signal(signal.SIGINT)
    ended = finish(process)
    assert ended.returncode == exit_codes.INTERRUPTED, ended.stderr
    assert "interrupted" in ended.stderr
    assert "again" not in ended.stderr, "`plan` only reads, so there is nothing to continue"
    assert "Traceback" not in ended.stderr


def has_reader(pipe: Path) -> bool:
    """Whether a process has the pipe open for reading. If so, our end stays open, and that process blocks in its read."""
    with suppress(OSError):
        return os.open(pipe, os.O_WRONLY | os.O_NONBLOCK) > 0
    return False


# Packages that are slow to import.
HEAVY = {"fabric", "paramiko", "pydantic", "rich", "jinja2", "cryptography", "yaml", "docker", "asyncio"}


def loaded_packages(code: str, *words: str, folder: Path) -> set[str]:
    """Return the packages that a fresh interpreter loads while it runs some code."""
    process = subprocess.run(
        [sys.executable, "-X", "importtime", "-c", code, *words],
        cwd=folder, env=environment(), capture_output=True, text=True, check=True,
    )  # fmt: skip
    # A line is `import time: SELF | CUMULATIVE | package.module`.
    return {line.rpartition("|")[2].strip().partition(".")[0] for line in process.stderr.splitlines()}


@pytest.fixture(scope="module")
def loaded_by_invoke() -> set[str]:
    return loaded_packages("import invoke.program, invoke.tasks", folder=ROOT)


@pytest.mark.parametrize("words", [("--help",), ("deploy", "--help"), ("--list",)])
def test_help_imports_nothing_heavy(
    words: tuple[str, ...], loaded_by_invoke: set[str], tmp_path: Path
) -> None:
    """Start-up time is part of every command. What Invoke itself loads (yaml) is not ours."""
    packages = loaded_packages("from etcdctl_remote.program import main; main()", *words, folder=tmp_path)
    assert "etcdctl_remote" in packages
    ours = packages - loaded_by_invoke
    assert ours.isdisjoint(HEAVY), sorted(ours & HEAVY)


# The Python code that starts the installed program, and the code by which Invoke loads a checkout.
@pytest.mark.parametrize("code", [PROGRAM[-1], "import tasks"])
def test_without_fcntl_the_program_says_to_use_wsl(code: str, tmp_path: Path) -> None:
    as_on_windows = f"import sys, invoke; sys.modules['fcntl'] = None; {code}"
    process = run("--help", folder=tmp_path, program=(sys.executable, "-c", as_on_windows))
    assert process.returncode == exit_codes.FAILED
    assert process.stderr == "etcdctl-remote needs Linux or macOS: on Windows, run it in WSL\n"


@pytest.mark.parametrize("inventory", [None, "not: ours"])
def test_usage_reads_a_file_without_an_inventory(inventory: str | None, tmp_path: Path) -> None:
    if inventory:
        (tmp_path / "inventory.yaml").write_text(inventory)
    # The simulated database lacks the last key.
    (tmp_path / "saved.db").write_bytes(MemberData(keys=("/a/1", "/a/2", "unapplied")).database())
    process = run("usage", "--from", "saved.db", folder=tmp_path)
    assert process.returncode == 0, process.stderr
    assert "/a/" in process.stdout
    missing = run("usage", "--from", "./other.db", folder=tmp_path)
    assert "other.db" in missing.stderr
