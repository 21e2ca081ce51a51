"""The scripts of `make lives`, without nodes.

A *life* is a long random test of one cluster. Its *script* has the birth, which is how the cluster begins, and then steps:
tasks, and mishaps such as a lost disk. A step may leave a change *open*, until a later step `finish` ends it.
"""

from itertools import pairwise

import pytest

from etcdctl_remote.tasks import namespace
from tests.lives import checks
from tests.lives.script import Script, is_attached, script_for_seed
from tests.lives.steps import EXCUSED, STEPS


@pytest.fixture(scope="module")
def scripts():
    return [script_for_seed(seed, length=30) for seed in range(10)]


def test_every_task_is_a_step_or_a_check_or_excused():
    covered = checks.TASKS.union(*(step.tasks for step in STEPS.values()))
    # `EXCUSED` has exactly the tasks that are not covered, and nothing is covered that is no task.
    assert set(namespace.task_names) ^ covered == set(EXCUSED)


def test_a_printed_script_is_replayed_as_it_was_chosen(scripts):
    assert [Script.parse(str(script)) for script in scripts] == scripts


def test_ten_seeds_have_every_step_and_repeat_no_pair(scripts):
    lives = [[event.step for event in script.events] for script in scripts]
    # An attached cluster has too few steps to avoid each earlier pair.
    managed = [steps for seed, steps in enumerate(lives) if not is_attached(seed)]
    # A pair is two steps in a row.
    pairs = [pair for steps in managed for pair in pairwise(steps) if "finish" not in pair]
    assert set().union(*lives) == set(STEPS)
    assert len(set(pairs)) == len(pairs)


def test_a_shortened_script_that_lacks_a_precondition_is_rejected():
    with pytest.raises(AssertionError, match="undo:a:0 needs: undo"):
        # A script is its initial cluster, then its steps. Nothing has happened that `undo` could undo.
        # The error spells the step in full, with its default folder `a` and number 0.
        Script.parse("deployed,3.6.18 backup undo")


def test_a_third_of_the_initial_clusters_are_attached_and_some_of_those_have_one_member():
    births = [script_for_seed(seed, length=0).birth for seed in range(30)]
    hosts = [birth.hosts for birth in births if "attached" in birth.facts]
    assert (len(hosts), set(hosts)) == (10, {1, 3})


def test_a_change_stays_open_for_up_to_three_steps_which_include_mishaps(scripts):
    overlaps = []
    for script in scripts:
        names = [event.step for event in script.events]
        for index, name in enumerate(names):
            if STEPS[name].opens:
                # The steps between the one that leaves a change unfinished, and its `finish`.
                overlaps.append(names[index + 1 : names.index("finish", index)])
    assert set(map(len, overlaps)) == {0, 1, 2, 3}
    assert {"lost-disk", "lost-majority", "lost-hosts", "lost-laptop"} <= set().union(*overlaps)
