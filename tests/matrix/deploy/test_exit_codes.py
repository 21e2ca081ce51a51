"""How tasks end: their exit code, and what they leave unchanged.

`terminal.run` runs a task on a terminal, and answers each question that matches a pattern with what the given function
returns.
"""

import sys
import time

import pytest

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Lab
from tests import exit_codes
from tests.cluster import drive, saved_cluster, terminal
from tests.lab import faults

pytestmark = pytest.mark.cluster

QUESTION = r"\[y/N\]"


def test_one_host_of_three_down_starts_nothing_anywhere(lab3: Lab) -> None:
    before = drive.all_files(lab3)
    drive.shorten_connect_timeout(lab3)
    faults.power_off(lab3.nodes[2])
    local_files = set(drive.folder(lab3.state))

    for words in (["deploy", "-y"], ["plan"]):
        assert drive.ends(lab3, exit_codes.UNREACHABLE, *words).host_codes == {"n3": "unreachable"}

    # Only n3's own boot has changed files.
    faults.power_on(lab3.nodes[2])
    after = drive.all_files(lab3)
    assert not {path for path in drive.changed_paths(before, after) if not path.startswith("n3:")}
    assert not [path for path in after if "etcd.service" in path or "/opt/etcd" in path]
    assert set(drive.folder(lab3.state)) - local_files == {str(lab3.state / "inventory.journal.jsonl")}

    drive.deploy(lab3)
    drive.must(lab3, "health")


def interrupt_at_question(lab: Lab) -> None:
    """Press Ctrl-C at the question, while one of the locked hosts is frozen."""
    pressed = 0.0  # the time of the key press

    def ctrl_c() -> str:
        nonlocal pressed
        execute(lab.nodes[1], "pkill -STOP sshd")
        pressed = time.monotonic()
        return "\x03"

    done = terminal.run(lab, "deploy", answers=[(QUESTION, ctrl_c)], program=drive.HIGH_PRIORITY)
    took = time.monotonic() - pressed
    execute(lab.nodes[1], "pkill -CONT sshd")
    assert done.code == exit_codes.INTERRUPTED, (took, done)
    assert took < 1, (took, done)
    assert "Traceback" not in done.out


EVERY_ANSWER_LATE = (
    "from etcdctl_remote.engine.session import consent; consent.STALE = 0.0; "
    "from etcdctl_remote.program import main; main()"
)
"""The program, patched so that every answer to its question counts as too late."""


@pytest.mark.preinstalled
def test_a_yes_to_an_outdated_plan_is_refused(lab3: Lab) -> None:
    """The inventory is edited while the question is open, or the answer is late. The task exits 4, and changes nothing."""
    saved_cluster.restore(lab3)
    drive.edit(lab3, settings="{heartbeat-interval: 110}")
    program = (sys.executable, "-c", EVERY_ANSWER_LATE)

    def edit_and_agree() -> str:
        drive.edit(lab3, settings="{heartbeat-interval: 120}")
        return "y\r"

    with drive.assert_untouched(lab3, but="/var/lib/etcd"):
        edited = terminal.run(lab3, "deploy", answers=[(QUESTION, edit_and_agree)])
        late = terminal.run(lab3, "deploy", answers=[(QUESTION, "y")], program=program)
    assert edited.code == exit_codes.REFUSED, edited
    assert late.code == exit_codes.REFUSED, late
    assert "--dry-run" in late.commands  # it shows a plan without a time limit

    # A prompt answer works.
    done = terminal.run(lab3, "deploy", answers=[(QUESTION, "y")])
    assert done.code == 0, done
    drive.assert_converged(lab3)


def test_ctrl_c_ends_a_deploy_at_once_and_the_next_run_goes_on(lab3: Lab) -> None:
    # Each is an event in the journal, and a text in that entry.
    moments = (
        ("start", ""),
        ("step", "create"),
        ("step", "install"),
        ("done", "install"),
        ("step", "start etcd"),
    )
    interrupt_at_question(lab3)
    # Before each round the journal has `number` runs, which `await_event` must skip. The first is the one just above.
    for number, (event, text) in enumerate(moments, 1):
        process = drive.start(lab3, "deploy", "-y", program=drive.HIGH_PRIORITY)
        drive.await_event(lab3, process, event, text, runs=number)
        done = drive.interrupt(process)
        assert done.code == exit_codes.INTERRUPTED, (event, text, done)
        assert done.seconds < 1, (event, text, done)
        assert "Traceback" not in done.err
        assert drive.document(lab3, "audit")["runs"][-1]["outcome"] == "interrupted"

    drive.deploy(lab3)
    drive.assert_converged(lab3)
    assert drive.leftovers(lab3) == []
    drive.must(lab3, "health")
