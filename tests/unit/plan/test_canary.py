"""The canary's counts of gaps, stops and leaders, on a fake clock.

The canary is a client that sends requests while a plan runs. A *gap* is the time between two acknowledged writes. A
member's *stop* is its longest silence in seconds, or None if that is unknown. The clock starts at 100.
"""

from dataclasses import dataclass

import pytest

from etcdctl_remote.plan.canary import CanaryReport, Tally


@dataclass
class Clock:
    """A clock that the test advances."""

    now: float = 100.0

    def __call__(self) -> float:
        return self.now


@pytest.fixture
def clock() -> Clock:
    return Clock()


@pytest.fixture
def tally(clock: Clock) -> Tally:
    return Tally(("n1", "n2"), clock)


def final_report(tally: Tally) -> CanaryReport:
    """Return the report. `lost` and `why` are only passed through, and do not matter here."""
    return tally.report(lost=0, election_timeout=1.0, why="")


def test_the_longest_gap_is_between_two_acknowledgements(clock: Clock, tally: Tally) -> None:
    for at in (100.0, 100.05, 100.1, 101.4, 101.45):
        clock.now = at
        tally.record_failed_write()
        tally.count_write()
    report = final_report(tally)
    # The gap from 100.1 to 101.4 is two election timeouts, rounded up.
    assert (report.acknowledged, report.longest_gap, report.timeouts) == (5, 1.3, 2)


def test_wait_for_the_first_write_counts_as_a_gap(clock: Clock, tally: Tally) -> None:
    tally.start_clock()
    clock.now = 102.5
    tally.start_clock()  # a second start changes nothing
    tally.count_write()
    assert final_report(tally).longest_gap == 2.5


def test_open_gap_counts_only_after_a_failed_write(clock: Clock, tally: Tally) -> None:
    """A gap is open while no write has followed it."""
    tally.count_write()
    clock.now = 105.0
    assert final_report(tally).longest_gap == 0.0
    tally.record_failed_write()
    assert final_report(tally).longest_gap == 5.0


def test_downtime_counts_only_while_a_member_is_asked_and_silent(clock: Clock, tally: Tally) -> None:
    tally.record_answer("n1", term=2, leader=7)
    clock.now = 103.0
    tally.record_answer("n1", term=2, leader=7)
    assert final_report(tally).stops == {"n1": 0.0, "n2": None}
    clock.now = 104.0
    tally.record_silence("n1")
    clock.now = 105.5
    assert final_report(tally).stops["n1"] == 2.5  # since its last answer, at 103
    tally.record_answer("n1", term=2, leader=7)
    clock.now = 110.0
    assert final_report(tally).stops["n1"] == 2.5  # the answer has ended the stop


def test_downtime_of_an_unreachable_member_is_unknown(clock: Clock, tally: Tally) -> None:
    tally.record_answer("n1", term=2, leader=7)
    tally.record_silence("n1")
    clock.now = 109.0
    tally.record_lost_connection("n1")
    assert final_report(tally).stops["n1"] is None


def test_downtime_across_a_reboot_is_counted(clock, tally):
    tally.record_answer("n1", term=2, leader=7)
    tally.record_silence("n1")
    tally.record_lost_connection("n1")
    tally.record_lost_connection("n1")
    clock.now += 40
    tally.record_answer("n1", term=2, leader=7)
    assert final_report(tally).stops["n1"] == 40


def test_leaders_are_counted_by_their_terms(tally: Tally) -> None:
    # The terms 2 and 3 each have a leader. n2's late answer about term 2 adds none.
    for node, term, leader in (("n1", 2, 7), ("n2", 2, 7), ("n1", 3, 8), ("n2", 2, 7), ("n2", 4, 0)):
        tally.record_answer(node, term, leader)
    assert final_report(tally).leader_changes == 1  # from 7 to 8; a leader of 0 means that none is known


def test_report_without_observations_is_all_zeros(tally: Tally) -> None:
    report = tally.report(lost=None, election_timeout=1.0, why="why")
    assert report.acknowledged == 0
    assert report.leader_changes == 0
    assert report.longest_gap == 0.0
    assert report.why == "why"


def test_a_lost_write_of_an_earlier_plan_counts_for_the_whole_run():
    earlier = CanaryReport(acknowledged=5, lost=1, longest_gap=2.0, stops={"n1": 1.5})
    unchecked = CanaryReport(acknowledged=7, why="no member answered", stops={"n1": 0.5, "n4": 0.2})
    both = earlier.then(unchecked)
    assert (both.acknowledged, both.lost, both.longest_gap, both.stops) == (
        12,
        1,
        2.0,
        {"n1": 1.5, "n4": 0.2},
    )
    assert CanaryReport(lost=0).then(unchecked).lost is None
