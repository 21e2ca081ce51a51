"""The numbers of a run's progress."""

from etcdctl_remote.console.run.stage_numbers import StageNumbers
from etcdctl_remote.plan.events import StageStarted
from etcdctl_remote.plan.step import Plan, Stage
from etcdctl_remote.plan.steps.node import RestartEtcd


def test_stages_of_all_parts_are_numbered_in_sequence_and_unplanned_stages_get_no_number():
    events = []
    numbers = StageNumbers(events.append)
    numbers(StageStarted(1, 1, "Test restore", ("n1",)))
    numbers.follow(
        Plan(
            "p",
            (
                Stage("Empty", ()),
                *(Stage(title, (RestartEtcd("n1"),)) for title in ("A", "B", "Second part: A")),
            ),
        )
    )
    for title in ("B", "Back up", "A", "A", "A"):
        numbers(StageStarted(1, 1, title, ("n1",)))
    # The plan has three stages with steps, and "Second part: A" starts under the title "A".
    # (0, 0) is no number: "Test restore", "Back up" and the third "A" are not in the plan.
    assert [(event.number, event.total) for event in events] == [
        (0, 0),
        (1, 3),
        (0, 0),
        (2, 3),
        (3, 3),
        (0, 0),
    ]
