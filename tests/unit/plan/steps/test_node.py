"""The steps that control etcd's unit and create its user, in a real shell, and the titles of steps.

`stub_host` is this computer, with /etc below `tmp_path`. Its keywords replace programs with shell code, and `calls` lists
how those were called. The code "" only succeeds. `[ "$1" != show ] || echo X` answers `systemctl show` with X.
"""

from itertools import repeat
from pathlib import Path
from typing import cast

import pytest

from etcdctl_remote.desired.host.spec import FileSpec
from etcdctl_remote.errors import CommandFailed
from etcdctl_remote.observed.connectivity import wire
from etcdctl_remote.plan.steps import node
from etcdctl_remote.plan.steps.data import MoveAside
from etcdctl_remote.plan.steps.leadership import MoveLeader
from etcdctl_remote.plan.steps.node import (
    CreateUser,
    ForgetUnit,
    InstallUnit,
    LoadUnit,
    RestartEtcd,
    StartEtcd,
    StopEtcd,
)
from etcdctl_remote.remote import units
from etcdctl_remote.remote.host import Host
from tests.shells import runs
from tests.simulation.fake_hosts import CannedHost, command_result
from tests.unit.plan.steps.stub_hosts import calls, ignore_progress, stub_host

pytestmark = runs()


@runs("systemd/stop")
def test_stop_calls_systemctl_stop_and_waits(tmp_path: Path) -> None:
    StopEtcd("n1").run(stub_host(tmp_path, systemctl=""), ignore_progress)
    assert calls(tmp_path) == ["systemctl stop etcd.service"]


@pytest.mark.parametrize("stops_in_time", [True, False])
@runs("systemd/kill")
def test_stop_kills_a_slow_member_whose_data_will_be_replaced(tmp_path: Path, stops_in_time: bool) -> None:
    """etcd would wait seven seconds for watching clients. It gets one second, and is then killed without a failed unit."""
    state = "inactive" if stops_in_time else "deactivating"
    host = stub_host(tmp_path, systemctl=f'[ "$1" != show ] || echo {state}', sleep="")
    StopEtcd("n1", replaced=True).run(host, ignore_progress)

    verbs = ["stop --no-block --job-mode=ignore-requirements"]
    if not stops_in_time:
        verbs += ["kill --signal=KILL", "stop --job-mode=ignore-requirements", "reset-failed"]
    actions = [call for call in calls(tmp_path) if "show" not in call and "sleep" not in call]
    assert actions == [f"systemctl {verb} etcd.service" for verb in verbs]


@pytest.mark.parametrize("code", [0, 1, 124], ids=["ready", "failed", "needs others"])
def test_restart_waits_a_limited_time_and_leaves_the_verdict_to_the_gate(tmp_path, code):
    """`code` is the exit code of the wait: 124 if it timed out. The step ignores it, as the gate judges the member later."""
    RestartEtcd("n1").run(stub_host(tmp_path, systemctl="", timeout=f"exit {code}"), ignore_progress)
    assert calls(tmp_path) == [
        "systemctl restart --no-block etcd.service",
        "timeout 3 systemctl start --job-mode=fail etcd.service",
    ]


@runs("systemd/restart")
def test_restart_fails_if_systemd_refuses(tmp_path: Path) -> None:
    with pytest.raises(CommandFailed):
        RestartEtcd("n1").run(stub_host(tmp_path, systemctl="exit 5"), ignore_progress)
    assert len(calls(tmp_path)) == 1  # no wait follows


@pytest.mark.parametrize(
    ("state", "verb"), [("dead", "start"), ("running", "start"), ("auto-restart", "restart")]
)
@runs("systemd/start")
def test_start_uses_restart_if_systemd_is_waiting_to_retry(tmp_path: Path, state: str, verb: str) -> None:
    """While systemd waits to retry a crashed unit, a `start` would only be queued."""
    StartEtcd("n1").run(stub_host(tmp_path, systemctl=f'[ "$1" != show ] || echo {state}'), ignore_progress)
    assert calls(tmp_path)[1:] == [f"systemctl {verb} --no-block etcd.service"]  # after the `show`


def test_start_waits_a_limited_time_for_earlier_members(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    # What each earlier member's peer port answers, probe after probe.
    answers = {"10.0.0.1:2380": iter([False, True]), "10.0.0.2:2380": repeat(False)}
    probed: list[str] = []

    def responds(host: Host, url: str, own: object, seconds: float) -> bool:
        probed.append(url.removeprefix("https://"))
        return next(answers[probed[-1]])

    monkeypatch.setattr(wire, "responds", responds)
    monkeypatch.setattr(node, "HEAD_START", 0.2)  # the seconds that the step waits for them

    StartEtcd("n3", after=("https://10.0.0.1:2380", "https://10.0.0.2:2380")).run(
        stub_host(tmp_path, systemctl=""), ignore_progress
    )

    # The first member answers the second probe. The other never answers, and etcd is started anyway.
    assert probed[:3] == ["10.0.0.1:2380"] * 2 + ["10.0.0.2:2380"]
    assert set(probed[3:]) <= {"10.0.0.2:2380"}
    assert calls(tmp_path)[1:] == ["systemctl start --no-block etcd.service"]


@pytest.mark.parametrize(
    ("state", "then"), [("enabled", "daemon-reload"), ("disabled", "enable --quiet etcd.service")]
)
@runs("systemd/load")
def test_load_unit_reloads_systemd_exactly_once(tmp_path: Path, state: str, then: str) -> None:
    """Enabling reloads too, so there is one reload either way."""
    LoadUnit("n1").run(
        stub_host(tmp_path, systemctl=f'[ "$1" != is-enabled ] || echo {state}'), ignore_progress
    )
    assert calls(tmp_path) == ["systemctl is-enabled etcd.service", f"systemctl {then}"]


def test_failed_unit_install_has_a_hint_that_fits_the_cause() -> None:
    unit = FileSpec("/etc/systemd/system/etcd.service", b"")
    # Our scripts exit with 28 (ENOSPC) on a full disk.
    for status, hint in ((units.BAD_UNIT, "fix it under `service`"), (28, "free some space")):
        failing_host = CannedHost("n1", {"write": command_result(stderr="what was seen", exit=status)})
        with pytest.raises(CommandFailed, match="what was seen") as caught:
            InstallUnit("n1", unit).run(cast("Host", failing_host), ignore_progress)
        assert hint in caught.value.hint


@runs("systemd/forget")
def test_forget_unit_disables_and_removes_the_unit_but_keeps_drop_ins(tmp_path: Path) -> None:
    unit = tmp_path / "etc/systemd/system/etcd.service"
    dropin = unit.with_name("etcd.service.d") / "mine.conf"
    dropin.parent.mkdir(parents=True)
    dropin.touch()
    unit.touch()
    machine = stub_host(tmp_path, systemctl='[ "$1" != reset-failed ]')  # `reset-failed` fails

    ForgetUnit("n1").run(machine, ignore_progress)
    assert not unit.exists()
    assert dropin.exists()
    assert [call.split()[1] for call in calls(tmp_path)] == ["disable", "daemon-reload", "reset-failed"]

    # A second time, there is no unit left to disable.
    machine.run(units.forget_unit("/etc/systemd/system/etcd.service"))
    assert [call.split()[1] for call in calls(tmp_path)[3:]] == ["daemon-reload", "reset-failed"]


@runs("install/create_user")
def test_create_user_adds_a_system_user_only_if_missing(tmp_path: Path) -> None:
    # `getent` finds no group, and `id` no user.
    without_user = stub_host(tmp_path, getent="exit 2", id="exit 1", groupadd="", useradd="")
    CreateUser("n1", "etcd", "/srv/etcd").run(without_user, ignore_progress)
    group, user = (call for call in calls(tmp_path) if call.startswith(("groupadd", "useradd")))
    assert group == "groupadd --system -- etcd"
    assert "--system --no-create-home --home-dir /srv/etcd --gid etcd" in user
    assert user.endswith("-- etcd")

    (tmp_path / "calls").unlink()
    with_user = stub_host(tmp_path, getent="", id="", groupadd="", useradd="")
    CreateUser("n1", "etcd", "/srv/etcd").run(with_user, ignore_progress)
    assert [call.split()[0] for call in calls(tmp_path)] == ["getent", "id"]


def test_steps_are_verb_phrases() -> None:
    assert [
        str(step)
        for step in (
            CreateUser("n1", "etcd", "/d"),
            StartEtcd("n1"),
            MoveLeader("n1", to="n2", member_id=1, client=()),
            MoveAside("n1", "/d", stamp="S"),
            LoadUnit("n1"),
        )
    ] == [
        "create system user etcd",
        "start etcd",
        "transfer leadership to n2, if n1 is the leader",
        "move /d aside to /d.S",
        "load and enable etcd.service",
    ]
