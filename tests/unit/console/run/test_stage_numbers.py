"""Stages are numbered by the plan that the operator saw.

A task may run that plan in parts, each of which counts its own stages. `StageNumbers` passes each event on with a new
number. `follow` gives it the whole plan, in which only stages with steps count. They are numbered in the order in which
they start.
"""

from etcdctl_remote.console.run.stage_numbers import StageNumbers
from etcdctl_remote.plan.events import StageStarted
from etcdctl_remote.plan.step import Plan, Stage
from etcdctl_remote.plan.steps.node import RestartEtcd

NO_NUMBER = (0, 0)


def test_stages_of_all_parts_are_numbered_in_sequence_and_unplanned_stages_get_no_number():
    events = []
    numbers = StageNumbers(events.append)
    with_steps = [Stage(title, (RestartEtcd("n1"),)) for title in ("A", "B", "Second part: A")]

    numbers(StageStarted(number=1, total=1, title="Test restore", hosts=("n1",)))
    numbers.follow(Plan("p", (Stage("Empty", ()), *with_steps)))
    for title in ("B", "Back up", "A", "A", "A"):
        numbers(StageStarted(number=1, total=1, title=title, hosts=("n1",)))

    assert [(event.number, event.total) for event in events] == [
        NO_NUMBER,  # "Test restore" starts before there is a plan
        (1, 3),  # "B"
        NO_NUMBER,  # "Back up" is not in the plan
        (2, 3),  # "A"
        (3, 3),  # "Second part: A" starts under the title "A"
        NO_NUMBER,  # the plan has no third "A"
    ]
