"""`--debug` turns on our own log, and no library's, at any position on the command line.

`run` starts our own program, or with `program=CHECKOUT` Invoke on this repository.
"""

import re
import sys

import pytest

from tests import exit_codes
from tests.ports import free_port
from tests.unit.program import CHECKOUT, run

# A line of our log, such as `debug: 2026-11-21T05:12:33.123Z TEXT`. The group is TEXT.
LINE = re.compile(r"debug: \d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z (.*)")
ETCDCTL = ("etcdctl", "-c", "--user root:hunter2 get a")
# A user's tasks.py with our tasks, and one more that logs as a library does.
TASKS_FILE = """
import logging
from invoke import task
from etcdctl_remote.tasks import namespace as ns

@task
def library(context):
    logging.getLogger("hpack.hpack").debug("a token")

ns.add_task(library)
"""


@pytest.fixture
def folder(tmp_path):
    """Return a folder with an inventory whose host refuses the connection."""
    inventory = f'cluster: prod\nversion: "3.6.18"\nnodes: {{n1: 127.0.0.1}}\nssh: {{port: {free_port()}}}\n'
    (tmp_path / "inventory.yaml").write_text(inventory)
    return tmp_path


def debug_lines(stderr):
    return [match[1] for match in map(LINE.fullmatch, stderr.splitlines()) if match]


@pytest.mark.parametrize(
    "words",
    [
        ("-d", *ETCDCTL),
        (*ETCDCTL, "-d"),
        ("etcdctl", "--debug", *ETCDCTL[1:]),
        ("-i", "inventory.yaml", "--debug", *ETCDCTL),
        ("-d", "-i", "inventory.yaml", *ETCDCTL),
    ],
)
def test_debug_flag_in_any_position_adds_only_our_lines(words, folder):
    plain = run(*ETCDCTL, folder=folder)
    process = run(*words, folder=folder)

    # Our lines: the versions, then the start and the end of the login.
    first, start, end = debug_lines(process.stderr)
    assert re.fullmatch(r"laptop \| etcdctl-remote \S+, Python 3\S+, .*: etcdctl", first)
    assert re.fullmatch(r"n1 \| #1 start login as \S+@127.0.0.1:\d+ by paramiko, directly", start)
    assert re.fullmatch(r"n1 \| #1 end login .*: \w+.* \(\d+\.\d{3} s\)", end)

    # All other output is as without the flag.
    others = [line for line in process.stderr.splitlines() if not LINE.fullmatch(line)]
    assert process.returncode == exit_codes.UNREACHABLE
    assert (process.stdout, others) == (plain.stdout, plain.stderr.splitlines())
    assert "hunter2" not in process.stderr


@pytest.mark.slow
def test_invoke_also_prints_its_own_lines_if_the_flag_comes_first(folder):
    flag_first = run("-d", *ETCDCTL, folder=folder, program=CHECKOUT).stderr
    flag_last = run(*ETCDCTL, "-d", folder=folder, program=CHECKOUT).stderr
    # Invoke's own lines quote the command line, and with it the password.
    assert ("invoke.executor" in flag_first, "hunter2" in flag_first) == (True, True)
    assert ("invoke.executor" in flag_last, "hunter2" in flag_last) == (False, False)
    assert (flag_first.count(" start login "), flag_last.count(" start login ")) == (1, 1)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("words", "env", "logs_token"),
    [
        (("-d", "audit", "library"), {}, False),
        (("audit", "library"), {"INVOKE_DEBUG": "1"}, False),
        (("-d", "library"), {}, True),  # no task is ours, so Invoke's logging is left alone
    ],
)
def test_libraries_stay_silent_under_invoke_if_a_task_is_ours(words, env, logs_token, folder):
    """hpack logs the headers of gRPC, and one of them is etcd's token."""
    (folder / "tasks.py").write_text(TASKS_FILE)
    process = run(*words, folder=folder, env=env, program=(sys.executable, "-m", "invoke"))
    assert (process.returncode, "a token" in process.stderr) == (0, logs_token), process.stderr


@pytest.mark.parametrize(
    "words",
    [("-v", "health"), ("health", "-vvv"), ("health", "--verbose"), ("--verbose",), ("health", "--debgu")],
)
def test_verbose_or_a_misspelt_flag_suggests_debug(words, tmp_path):
    process = run(*words, folder=tmp_path)
    assert (process.returncode, "`--debug`" in process.stderr) == (exit_codes.USAGE, True), process.stderr
