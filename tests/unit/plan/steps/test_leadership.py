"""The step that transfers the leadership, with a fake etcdctl.

`stub_host` is this computer. Its keywords replace programs with shell code, and `calls` lists how those were called.
`MoveLeader.stops`, true by default, says that the member is stopped next. etcd then hands over by itself if need be.
"""

from pathlib import Path

import pytest

from etcdctl_remote.errors import CommandFailed
from etcdctl_remote.observed.state import MAX_ANSWER_AGE
from etcdctl_remote.plan.steps.leadership import MoveLeader
from tests.shells import runs
from tests.unit.plan.steps.stub_hosts import calls, ignore_progress, stub_host

pytestmark = runs()


# The shell code of an etcdctl that answers `endpoint status` with `%s`.
STATUS = """
case "$*" in
*"endpoint status"*) echo '%s' ;;
esac
"""


def move_leader_calls(folder: Path, answer: str) -> list[str]:
    """Run the step with this status from etcdctl, and return the calls that follow the status."""
    host = stub_host(folder, etcdctl=STATUS % answer)
    MoveLeader("n1", to="n2", member_id=0xA2, client=("etcdctl", "--endpoints=https://10.0.0.1:2379")).run(
        host, ignore_progress
    )
    return calls(folder)[1:]


LEADERLESS = '[{"Status":{"header":{"cluster_id":7,"member_id":9},"version":"3.6.14"}}]'
"""etcdctl omits the field `leader` if it is 0."""


@pytest.mark.parametrize(
    ("leader", "member", "moves"),
    [
        pytest.param("11525266799836537009", "11525266799836537009", True, id="it is the leader"),
        pytest.param("42", "11525266799836537009", False, id="another member is"),
    ],
)
def test_only_a_leader_hands_over(tmp_path: Path, leader: str, member: str, moves: bool) -> None:
    """The leader may have changed since the plan was made, so the member itself is asked."""
    header = f'"header":{{"cluster_id":7,"member_id":{member},"revision":8,"raft_term":2}}'
    answer = f'[{{"Endpoint":"x","Status":{{{header},"version":"3.6.14","leader":{leader},"raftIndex":14}}}}]'
    expected = ["etcdctl --endpoints=https://10.0.0.1:2379 move-leader a2"] if moves else []
    assert move_leader_calls(tmp_path, answer) == expected


def test_move_leader_fails_if_the_member_has_no_leader(tmp_path: Path) -> None:
    """A leader that lost its followers steps down, and knows none."""
    step = MoveLeader("n1", to="n2", member_id=0xA2, client=("etcdctl",), stops=False)
    with pytest.raises(CommandFailed, match="the member has no leader"):
        step.run(stub_host(tmp_path, etcdctl=STATUS % LEADERLESS, sleep=""), ignore_progress)


def test_move_leader_before_a_stop_is_skipped_on_a_leaderless_member(tmp_path: Path) -> None:
    step = MoveLeader("n1", to="n2", member_id=0xA2, client=("etcdctl",))
    message = step.run(stub_host(tmp_path, etcdctl=STATUS % LEADERLESS, sleep=""), ignore_progress)
    slept = [float(call.removeprefix("sleep ")) for call in calls(tmp_path) if call.startswith("sleep ")]
    # The step waits until the safety check's observation is too old, so the check is repeated before the stop.
    assert sum(slept) > MAX_ANSWER_AGE
    assert "the member has no leader" in (message or "")
    assert not [call for call in calls(tmp_path) if "move-leader" in call]


@runs("etcdctl/move_leader")
def test_move_leader_fails_if_the_status_request_fails(tmp_path: Path) -> None:
    with pytest.raises(CommandFailed):
        MoveLeader("n1", to="n2", member_id=0xA2, client=("etcdctl",)).run(
            stub_host(tmp_path, etcdctl="exit 1", systemctl="exit 0"),  # 0: the unit is active
            ignore_progress,
        )


def test_move_leader_is_skipped_if_etcd_has_exited(tmp_path: Path) -> None:
    """A member whose data was removed exits by itself, sometimes between the plan and its first step."""
    ended = stub_host(tmp_path, etcdctl="exit 1", systemctl="exit 3")  # 3: the unit is not active
    assert MoveLeader("n1", to="n2", member_id=0xA2, client=("etcdctl",)).run(ended, ignore_progress) is None


# The shell code of an etcdctl that reads its status from the file `leader`. Any other request fails with `error`,
# after the shell code `then` has run.
REFUSING = """
case "$*" in
*"endpoint status"*) cat {leader} ;;
*) echo '{{"level":"warn"}}' >&2; echo "Error: {error}" >&2; {then} exit 1 ;;
esac
"""
LEADS = '[{"Status":{"header":{"member_id":9},"leader":9}}]'
FOLLOWS = '[{"Status":{"header":{"member_id":9},"leader":8}}]'


def run_refused_transfer(folder: Path, error: str, then: str = "", *, stops: bool = True) -> str | None:
    """Run the step with an etcdctl that refuses the transfer with `error`, and also runs `then`."""
    leader = folder / "leader"
    leader.write_text(LEADS)
    host = stub_host(folder, etcdctl=REFUSING.format(leader=leader, error=error, then=then))
    return MoveLeader("n1", to="n2", member_id=0xA2, client=("etcdctl",), stops=stops).run(
        host, ignore_progress
    )


def test_a_hand_over_that_etcd_refuses_fails_the_step(tmp_path: Path) -> None:
    with pytest.raises(CommandFailed, match="exit 69: Error: context deadline exceeded") as caught:
        run_refused_transfer(tmp_path, "context deadline exceeded")
    assert "n1 is still the leader, and its etcd is unchanged" in caught.value.hint
    # The transfer is tried twice.
    assert [call for call in calls(tmp_path) if "move-leader" in call] == ["etcdctl move-leader a2"] * 2


def test_move_leader_succeeds_if_leadership_already_moved(tmp_path: Path) -> None:
    """The request came too late: etcdctl fails, and there is no leadership left to transfer."""
    then = f"echo '{FOLLOWS}' >{tmp_path / 'leader'};"  # from now on, the member is a follower
    assert run_refused_transfer(tmp_path, "no leader endpoint given at [https://10.0.0.1:2379]", then) is None
    assert len([call for call in calls(tmp_path) if "move-leader" in call]) == 1


@pytest.mark.parametrize("error", ["etcdserver: permission denied", "etcdserver: user name not found"])
def test_move_leader_denied_by_auth_is_only_reported_before_a_stop(tmp_path: Path, error: str) -> None:
    """etcd's auth denies the transfer to us, but the member hands over by itself when it stops."""
    message = run_refused_transfer(tmp_path, error) or ""
    assert f"etcd's auth denies `move-leader` (Error: {error})" in message


def test_move_leader_denied_by_auth_fails_if_no_stop_follows(tmp_path: Path) -> None:
    with pytest.raises(CommandFailed, match="etcd's auth denies `move-leader`") as caught:
        run_refused_transfer(tmp_path, "etcdserver: permission denied", stops=False)
    assert "n1 is still the leader, and nothing was stopped. This needs an etcd user" in caught.value.hint
    assert "--user root move-leader a2" in caught.value.hint
