"""Run the script of a life on lab nodes. A life is a cluster's birth, followed by a series of steps."""

import time
import traceback
from contextlib import contextmanager
from dataclasses import replace

from etcdctl_remote.features.lab.hosts import execute
from tests import released
from tests.cluster import compatibility, drive
from tests.lab.fixture_types import NEWEST

from .birth import RELEASED, create_cluster
from .checks import due_checks
from .life import Life
from .steps import STEPS, second_address


def live(request, script):
    """Run a script. Fail with the first fault of each check, and the command that replays the steps up to it.

    A life goes on after a failed check, because it takes long to get there. A failed step ends it.
    """
    failures = {}

    @contextmanager
    def recording_failure(name, count):
        try:
            yield
        except Exception:
            replay = f"make lives REPLAY='{replace(script, events=script.events[:count])}'"
            if name not in failures:
                failures[name] = (
                    f"=== {name} failed at step {count}: {replay}\n{traceback.format_exc(limit=-2)}"
                )
                life.log(failures[name])

    with _new_life(request, script.birth) as life:
        for count, event in enumerate(script.events, 1):
            life.log(f"=== step {count}: {event}, at {time.strftime('%X')}")
            with recording_failure("a step", count):
                life.move_to(event.folder)
                life.write_keys(count)
                STEPS[event.step].run(life, event.number)
            if "a step" in failures:
                break
            life.model.facts = STEPS[event.step].after(life.model.facts)
            life.steps_left = len(script.events) - count
            for check in due_checks(life):
                with recording_failure(check.__name__, count):
                    check(life)
    transcript = life.place / "transcript"
    assert not failures, "\n".join([*failures.values(), f"all commands and their output: {transcript}"])


@contextmanager
def _new_life(request, birth):
    fixture = request.getfixturevalue
    program = drive.PROGRAM
    if birth.origin == RELEASED:
        folder = fixture("tmp_path_factory").getbasetemp() / "released"
        program = compatibility.program(released.install(released.LAST, folder))

    lab = fixture("lab_factory")(birth.hosts, version=birth.version, os=birth.os)
    life = Life(lab, fixture("tmp_path"), fixture("programs")(NEWEST) / "etcdctl")
    try:
        with create_cluster(life, birth, program):
            yield life
    finally:
        for node in lab.nodes:
            execute(node, 'ip addr del "$1/24" dev eth0 || :', second_address(node))
