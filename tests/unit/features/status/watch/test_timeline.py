"""How `watch` turns the members' readings into its view and its events."""

from dataclasses import replace
from datetime import UTC, datetime

import pytest

from etcdctl_remote.console.terminal.lines import cell_width
from etcdctl_remote.console.terminal.style import ansi
from etcdctl_remote.features.status.views.watch import frame, graph
from etcdctl_remote.features.status.watch.timeline import (
    GRAPH_POINTS,
    KEPT_EVENTS,
    Counters,
    MemberReading,
    Timeline,
)
from etcdctl_remote.features.status.watch.watch import Watch
from etcdctl_remote.observed.member.member_state import Endpoint, Member

WHEN = datetime(2026, 1, 1, tzinfo=UTC)
MEMBERS = tuple(Member(number, f"n{number}", peer_urls=(), client_urls=("url",)) for number in (1, 2, 3))
STOPPED = MemberReading(at=0, error="etcd does not listen", down=True)
SILENT = MemberReading(at=0, error="no answer")


def up(number, at=0, leader=1, writes=0, started=1, **endpoint_fields):
    """Return the reading of member `number` at second `at`.

    `leader` is a member's number, or 0 if it knows no leader. `writes` counts the writes since its process began, and
    `started` is the time of that beginning.
    """
    status = Endpoint(
        cluster_id=7,
        member_id=number,
        version="3.6.18",
        leader=leader,
        raft_term=2,
        raft_index=10,
        raft_applied=10,
        db_size=500,
        db_in_use=100,
        learner=False,
        revision=1,
    )
    status = replace(status, **endpoint_fields)
    return MemberReading(
        at, status, MEMBERS, Counters(at, started, writes, fsync={}, round_trip={}, quota=1000)
    )


def advance(timeline, at, *readings):
    """Give the timeline the readings of n1, n2 and so on at second `at`. Return its new events."""
    return timeline.advance({f"n{number}": each for number, each in enumerate(readings, 1)}, at, WHEN)


@pytest.mark.parametrize(
    ("readings", "state"),
    [
        pytest.param((up(1), up(2), up(3)), "healthy", id="all up"),
        pytest.param((up(1), up(2), SILENT), "degraded", id="one is silent"),
        pytest.param((up(1), up(2), up(3, leader=0)), "degraded", id="one knows no leader"),
        pytest.param((up(1), up(2)), "degraded", id="a listed member is not watched"),
        pytest.param((up(1), up(2), up(3), STOPPED), "degraded", id="a fourth node is stopped"),
        pytest.param(
            (up(1), up(2), up(3, leader=3, cluster_id=8)), "degraded", id="one is in another cluster"
        ),
        pytest.param(
            (SILENT, SILENT, replace(up(3, learner=True), members=())),
            "degraded",
            id="only a learner sees the leader",
        ),
        pytest.param((up(1, errors=("memberID:1 alarm:NOSPACE",)), up(2), up(3)), "degraded", id="NOSPACE"),
        pytest.param((up(1, errors=("alarm:CORRUPT",)), up(2), up(3)), "down", id="CORRUPT"),
        pytest.param((up(1, leader=0), STOPPED, SILENT), "down", id="two are known not to serve"),
        pytest.param((up(1, leader=0), SILENT, SILENT), "unknown", id="the silent two may have a quorum"),
        pytest.param((SILENT, SILENT, SILENT), "unknown", id="all are silent"),
    ],
)
def test_the_verdict_never_takes_silence_for_an_answer(readings, state):
    timeline = Timeline()
    advance(timeline, 0, *readings)
    assert timeline.view.state == state


def test_each_change_is_one_event():
    timeline = Timeline()
    assert advance(timeline, 0, up(1), up(2), up(3)) == ["n1 is the leader", "the cluster is healthy"]
    assert advance(timeline, 1, up(1), up(2), up(3)) == []
    # n1's reading is still that of second 0, so it is stale by now.
    assert advance(timeline, 3, up(1), up(2, at=3, leader=2), up(3, at=3, leader=2)) == [
        "n1 cannot be seen: no answer",
        "n2 is the leader",
        "the cluster is degraded",
    ]
    assert advance(timeline, 4, *(up(number, at=4, leader=2) for number in (1, 2, 3))) == [
        "n1 is back, with etcd 3.6.18",
        "the cluster is healthy",
    ]


def test_a_restart_is_a_gap_in_the_rate_and_no_negative_one():
    timeline = Timeline()
    for at, writes, started in ((0, 0, 1), (10, 50, 1), (20, 5, 2), (30, 25, 2)):
        advance(timeline, at, up(1, at, writes=writes, started=started))
    # Writes a second between two readings; None across the restart. The live point at the end repeats the last span.
    assert timeline.view.members[0].writes == [5, None, 2, 2]


def test_events_and_history_stay_bounded_over_an_hour():
    timeline = Timeline()
    for at in range(3600):
        advance(timeline, at, up(1, at, leader=1 + at % 2))
    assert (len(timeline.events), len(timeline.view.members[0].writes)) == (KEPT_EVENTS, GRAPH_POINTS)


@pytest.mark.parametrize("width", [80, 120])
def test_the_screen_fits_and_shows_a_members_text_without_its_escapes(width):
    watch = Watch("demo", {})
    advance(
        watch.timeline, 0, up(1, db_size=1 << 33), up(2, leader=0), MemberReading(at=0, error="\x1b[2Jgone")
    )
    lines = frame(watch, ansi, width)
    assert max(map(cell_width, lines)) < width
    assert any("n3: gone" in line for line in lines)
    assert not any("\x1b[2J" in line for line in lines)


def test_a_graph_starts_at_zero_and_keeps_noise_low():
    # A dot is a missing point. The scale goes from 0 to the largest value, but at least to `floor`.
    assert graph([0, None, 5, 10], points=5, floor=1) == "·▁·▅█"
    assert graph([0.001, 0.002], points=2, floor=0.01) == "▂▂"


def test_a_long_error_is_shown_whole_and_the_graphs_are_explained():
    watch = Watch("demo", {})
    advance(watch.timeline, 0, up(1), up(2), MemberReading(at=0, error="word " * 30 + "end"))
    lines = frame(watch, ansi, 80)
    assert max(map(cell_width, lines)) < 80
    assert "word end" in "".join(lines)
    assert "TREND draws the column to its left" in "".join(lines)
