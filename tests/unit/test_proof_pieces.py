"""`make proof` covers every task, fault, version of etcd, system and kind of installation, and fits its time."""

import re
import subprocess
from pathlib import Path

import pytest

from etcdctl_remote import __version__
from etcdctl_remote.desired.etcd.versions import minor_versions
from etcdctl_remote.features.lab.image import SUITES, UUTILS
from etcdctl_remote.remote.runners import Stoppable
from etcdctl_remote.tasks import namespace
from tests.cluster.matrix_faults import FAULTS, STEP_FAULTS
from tests.lives import checks
from tests.lives.birth import ATTACHED, ORIGINS, REPLACED
from tests.lives.script import Script
from tests.lives.steps import MISHAPS, STEPS
from tests.proof import record
from tests.proof.cells import cells
from tests.proof.pieces import PIECES, PRODUCTS, RUNNERS, TASKS_BESIDE_STORIES
from tests.proof.stories import STORIES, script_of

ROOT = Path(__file__).parents[2]
LIMIT = 150
"""Minutes on two cores."""
VERSIONS = (__version__, "1.0.0", "1.0.1", "2.3.4")
PARTS = {path.parent.name for path in ROOT.glob("tests/matrix/*/test_*.py")}
WITHOUT_A_PIECE = {
    **dict.fromkeys(("busy", "diagnose", "kubernetes"), "the piece `alone` may draw from it"),
    "faults": "the pieces `faults-…` run its cells",
    "uutils": "two stories run on these systems",
    "power": "its only test emulates a whole machine for seven minutes",
}


@pytest.mark.parametrize("version", VERSIONS)
def test_the_samples_of_any_version_cover_everything(version):
    scripts = [script_of(name, version) for name in STORIES]
    assert [Script.parse(str(script)) for script in scripts] == scripts
    births = [script.birth for script in scripts]
    steps = {event.step for script in scripts for event in script.events}
    tasks = {task.words[0] for task, _ in cells(version)}.union(*(STEPS[step].tasks for step in steps))

    assert tasks | checks.TASKS | TASKS_BESIDE_STORIES.keys() == set(namespace.task_names)
    assert set(MISHAPS) <= steps
    faults = {fault for fault in FAULTS if not fault.after_each_step}
    assert {strike.fault for _, strike in cells(version)} == {*faults, *STEP_FAULTS}
    assert {birth.version.rpartition(".")[0] for birth in births} == set(minor_versions())
    assert {system for birth in births for system in birth.os.split(",")} == {*SUITES, *UUTILS}
    assert {birth.origin for birth in births} == set(ATTACHED).union(*ORIGINS)
    assert any(REPLACED in birth.options for birth in births)


def test_another_version_has_other_samples():
    first, second = VERSIONS[1:3]
    assert cells(first) != cells(second)
    assert all(script_of(name, first) != script_of(name, second) for name in STORIES)


def test_every_way_to_run_etcd_has_a_test():
    assert RUNNERS.keys() == set(Stoppable.__subclasses__())
    assert set(RUNNERS.values()) <= PRODUCTS.keys()


@pytest.mark.parametrize(("subject", "test"), [*TASKS_BESIDE_STORIES.items(), *PRODUCTS.items()])
def test_a_named_test_exists_and_has_its_subject(subject, test):
    path, _, function = test.partition("::")
    source = (ROOT / "tests" / path).read_text("utf-8")
    assert f"def {function}" in source
    assert re.search(rf"\b{re.escape(subject)}\b", source, re.IGNORECASE)


def test_every_part_of_the_matrix_has_a_piece():
    paths = " ".join(getattr(piece, "paths", "") for piece in PIECES)
    assert PARTS - set(re.findall(r"tests/matrix/(\w+)", paths)) == WITHOUT_A_PIECE.keys()


def test_the_weekly_matrix_has_every_part():
    listed = subprocess.check_output(["make", "--silent", "parts"], cwd=ROOT, text=True).split()
    assert set(listed) == PARTS | {"lives", "plans", "stored"}


def test_the_recorded_minutes_fit():
    assert record.minutes_of(PIECES, record.read(ROOT), workers=2) <= LIMIT
