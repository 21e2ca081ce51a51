"""The titles of steps, and the effect of their scripts in a real shell below a test's folder."""

from __future__ import annotations

import hashlib
import io
import tarfile
from dataclasses import replace
from itertools import repeat
from pathlib import Path
from typing import cast

import pytest

from etcdctl_remote.desired.host.identity import Identity
from etcdctl_remote.desired.host.spec import FileSpec
from etcdctl_remote.errors import CommandFailed
from etcdctl_remote.observed.connectivity import wire
from etcdctl_remote.observed.state import FRESH
from etcdctl_remote.plan.steps import node
from etcdctl_remote.plan.steps.data import MoveAside
from etcdctl_remote.plan.steps.install import InstallRelease
from etcdctl_remote.plan.steps.leadership import MoveLeader
from etcdctl_remote.plan.steps.node import (
    CreateUser,
    ForgetUnit,
    InstallUnit,
    LoadUnit,
    Remove,
    RestartEtcd,
    StartEtcd,
    StopEtcd,
)
from etcdctl_remote.remote import units
from etcdctl_remote.remote.host import Host
from tests.shells import runs
from tests.simulation.fake_hosts import CannedHost, LocalHost, command_result

pytestmark = runs()


def quiet(done: int, total: int) -> None:
    """Ignore the progress."""


def host(folder: Path, **programs: str) -> Host:
    """This machine, its /opt, /var and /etc below a folder; `programs` are stubs that log their call."""
    stubs = folder / "stubs"
    stubs.mkdir(exist_ok=True)
    for name, body in programs.items():
        program = stubs / name.replace("_", "-")
        program.write_text(f'#!/bin/sh\nprintf "%s %s\\n" "${{0##*/}}" "$*" >>{folder}/calls\n{body}\n')
        program.chmod(0o755)

    def below(arg: str) -> str:
        return f"{folder}{arg}" if arg.startswith(("/opt", "/var", "/etc")) else arg

    local = LocalHost("n1", path=f"{stubs}:/usr/bin:/bin:/usr/sbin:/sbin", rename=below)
    return cast("Host", local)


def calls(folder: Path) -> list[str]:
    log = folder / "calls"
    return log.read_text().splitlines() if log.exists() else []


# -- releases --------------------------------------------------------------------------------


def archive(
    path: Path, *, etcd: str = "#!/bin/sh\necho etcd Version: 3.6.14\n", without: str = ""
) -> InstallRelease:
    """A release archive, laid out as the official ones are, and the step that installs it."""
    files = {"etcd": etcd, "etcdctl": "#!/bin/sh\n", "Documentation/README.md": "read me"}
    with tarfile.open(path, "w:gz") as tar:
        for name, text in files.items():
            if name == without:
                continue
            member = tarfile.TarInfo(f"etcd-v3.6.14-linux-amd64/{name}")
            member.size = len(text)
            member.mode = 0o700
            member.uid = 1234
            tar.addfile(member, io.BytesIO(text.encode()))
    data = path.read_bytes()
    return InstallRelease("n1", "3.6.14", path, hashlib.sha256(data).hexdigest())


def test_installs_a_release(tmp_path: Path) -> None:
    step = archive(tmp_path / "etcd-v3.6.14-linux-amd64.tar.gz")
    progress: list[tuple[int, int]] = []
    step.run(host(tmp_path), lambda done, total: progress.append((done, total)))
    release = tmp_path / "opt/etcd/v3.6.14"
    assert (release / ".complete").exists()
    assert (release / "etcd").stat().st_mode & 0o777 == 0o755
    assert (release / "Documentation/README.md").read_text() == "read me"
    assert sorted(path.name for path in release.parent.iterdir()) == ["v3.6.14"]
    assert progress == [(step.archive.stat().st_size,) * 2]
    assert str(step) == "install etcd 3.6.14 into /opt/etcd/v3.6.14"


def test_install_is_refused_if_only_reserved_disk_space_is_left(tmp_path: Path) -> None:
    """tar would fill the space reserved for root, and etcd would have no room for its log. Nothing is unpacked."""
    step = archive(tmp_path / "etcd-v3.6.14-linux-amd64.tar.gz")
    output = (
        "Filesystem 1024-blocks Used Available Capacity Mounted on",
        "/dev/sda1 900000 830000 65000 93% /",
    )
    full = host(tmp_path, df="printf '%s\\n' '" + "' '".join(output) + "'")
    with pytest.raises(CommandFailed, match=r"/ has 65000 KiB free, 655\d+ KiB are needed") as caught:
        step.run(full, quiet)
    assert caught.value.exit_status == 28
    assert list((tmp_path / "opt/etcd").iterdir()) == []


def test_incomplete_release_directory_is_moved_aside(tmp_path: Path) -> None:
    """It is not deleted, because a process may be running from it."""
    step = archive(tmp_path / "etcd-v3.6.14-linux-amd64.tar.gz")
    half = tmp_path / "opt/etcd/v3.6.14"
    half.mkdir(parents=True)
    (half / "half").touch()
    (half.parent / "v3.6.14.new.77").mkdir()
    step.run(host(tmp_path), quiet)
    assert (half / "etcd").exists()
    (broken,) = [path for path in half.parent.iterdir() if path != half]
    assert broken.name.startswith("v3.6.14.broken.")
    assert (broken / "half").exists()


@runs("files/upload", "install/unpack")
def test_a_binary_of_another_architecture_is_not_installed(tmp_path: Path) -> None:
    step = archive(tmp_path / "etcd-v3.6.14-linux-amd64.tar.gz", etcd="\x7fELFnot really")
    with pytest.raises(CommandFailed, match="does not run on this host") as caught:
        step.run(host(tmp_path), quiet)
    assert str(step.archive) in caught.value.hint
    assert not (tmp_path / "opt/etcd/v3.6.14").exists()
    assert not list((tmp_path / "opt/etcd").glob("v3.6.14.new.*"))


@pytest.mark.parametrize("denial", ["Operation not permitted", "Permission denied"])
def test_program_that_the_host_forbids_is_not_called_a_bad_archive(tmp_path, denial):
    """The program stands in for the shell, which prints these words if fapolicyd or a mount denies the start."""
    step = archive(tmp_path / "etcd.tar.gz", etcd=f'#!/bin/sh\necho "sh: 1: $0: {denial}" >&2; exit 126\n')
    with pytest.raises(CommandFailed, match=f"does not allow etcd to run: .*{denial}") as caught:
        replace(step, releases="/opt/etcdctl-remote-restore").run(host(tmp_path), quiet)
    assert "archive" not in caught.value.hint
    assert "dir=/opt/etcd/,/opt/etcdctl-remote-restore/'" in caught.value.hint
    assert "`findmnt -T /opt/etcdctl-remote-restore`" in caught.value.hint
    assert list((tmp_path / "opt/etcdctl-remote-restore").iterdir()) == []


@pytest.mark.parametrize("missing", ["etcd", "etcdctl"])
def test_archive_without_etcd_binaries_is_not_installed(tmp_path: Path, missing: str) -> None:
    step = archive(tmp_path / "prometheus.tar.gz", without=missing)
    with pytest.raises(CommandFailed, match=f"has no {missing} in its top folder") as caught:
        step.run(host(tmp_path), quiet)
    assert str(tmp_path / "prometheus.tar.gz") in caught.value.hint
    assert "`release` in the inventory" in caught.value.hint
    assert list((tmp_path / "opt/etcd").iterdir()) == []


def test_archive_with_a_wrong_checksum_is_not_unpacked(tmp_path: Path) -> None:
    step = replace(archive(tmp_path / "etcd-v3.6.14-linux-amd64.tar.gz"), sha256="0" * 64)
    with pytest.raises(CommandFailed, match="arrived with a wrong checksum"):
        step.run(host(tmp_path), quiet)
    assert list((tmp_path / "opt/etcd").iterdir()) == []


FULL = """echo Filesystem 1024-blocks Used Available Capacity Mounted on; echo /dev/vdb 90 89 1 99% /opt"""


def test_full_disk_while_unpacking_is_reported_and_cleaned_up(tmp_path: Path) -> None:
    step = archive(tmp_path / "etcd-v3.6.14-linux-amd64.tar.gz")
    with pytest.raises(CommandFailed, match=r"/opt has 1 KiB free, \d+ KiB are needed") as caught:
        step.run(host(tmp_path, tar="exit 2", df=FULL), quiet)
    assert "free some space" in caught.value.hint
    assert list((tmp_path / "opt/etcd").iterdir()) == []


def test_tar_error_is_passed_on_if_the_disk_is_not_full(tmp_path: Path) -> None:
    step = archive(tmp_path / "etcd-v3.6.14-linux-amd64.tar.gz")
    with pytest.raises(CommandFailed, match="Input/output error") as caught:
        step.run(host(tmp_path, tar="echo tar: Input/output error >&2; exit 2"), quiet)
    assert caught.value.exit_status == 1


# -- leadership ------------------------------------------------------------------------------

STATUS = """
case "$*" in
*"endpoint status"*) echo '%s' ;;
esac
"""


def leading(folder: Path, answer: str) -> list[str]:
    """Run the step with this status from etcdctl, and return the calls that follow the status."""
    etcdctl = host(folder, etcdctl=STATUS % answer)
    MoveLeader("n1", "n2", 0xA2, ("etcdctl", "--endpoints=https://10.0.0.1:2379")).run(etcdctl, quiet)
    return calls(folder)[1:]


LEADERLESS = '[{"Status":{"header":{"cluster_id":7,"member_id":9},"version":"3.6.14"}}]'
"""etcdctl omits the field `leader` if it is 0."""


@pytest.mark.parametrize(
    ("leader", "member", "moves"),
    [("11525266799836537009", "11525266799836537009", True), ("42", "11525266799836537009", False)],
)
def test_only_a_leader_hands_over(tmp_path: Path, leader: str, member: str, moves: bool) -> None:
    """The leader may have changed since the plan was made, so the member itself is asked."""
    header = f'"header":{{"cluster_id":7,"member_id":{member},"revision":8,"raft_term":2}}'
    answer = f'[{{"Endpoint":"x","Status":{{{header},"version":"3.6.14","leader":{leader},"raftIndex":14}}}}]'
    expected = ["etcdctl --endpoints=https://10.0.0.1:2379 move-leader a2"] if moves else []
    assert leading(tmp_path, answer) == expected


def test_move_leader_fails_if_the_member_has_no_leader(tmp_path: Path) -> None:
    """A leader that lost its followers steps down, and knows none."""
    step = MoveLeader("n1", "n2", 0xA2, ("etcdctl",), stops=False)
    with pytest.raises(CommandFailed, match="the member has no leader"):
        step.run(host(tmp_path, etcdctl=STATUS % LEADERLESS, sleep=""), quiet)


def test_move_leader_before_a_stop_is_skipped_on_a_leaderless_member(tmp_path: Path) -> None:
    step = MoveLeader("n1", "n2", 0xA2, ("etcdctl",))
    said = step.run(host(tmp_path, etcdctl=STATUS % LEADERLESS, sleep=""), quiet)
    slept = [float(call.removeprefix("sleep ")) for call in calls(tmp_path) if call.startswith("sleep ")]
    assert sum(slept) > FRESH
    assert "the member has no leader" in (said or "")
    assert not [call for call in calls(tmp_path) if "move-leader" in call]


@runs("etcdctl/move_leader")
def test_move_leader_fails_if_the_status_request_fails(tmp_path: Path) -> None:
    with pytest.raises(CommandFailed):
        MoveLeader("n1", "n2", 0xA2, ("etcdctl",)).run(
            host(tmp_path, etcdctl="exit 1", systemctl="exit 0"), quiet
        )


def test_move_leader_is_skipped_if_etcd_has_exited(tmp_path: Path) -> None:
    """A member whose data was removed exits by itself, sometimes between the plan and its first step."""
    ended = host(tmp_path, etcdctl="exit 1", systemctl="exit 3")
    assert MoveLeader("n1", "n2", 0xA2, ("etcdctl",)).run(ended, quiet) is None


REFUSING = """
case "$*" in
*"endpoint status"*) cat {leader} ;;
*) echo '{{"level":"warn"}}' >&2; echo "Error: {said}" >&2; {then} exit 1 ;;
esac
"""
LEADS = '[{"Status":{"header":{"member_id":9},"leader":9}}]'
FOLLOWS = '[{"Status":{"header":{"member_id":9},"leader":8}}]'


def refused(folder: Path, said: str, then: str = "", *, stops: bool = True) -> str | None:
    """Run the step with an etcdctl that refuses the transfer with `said`, and also runs `then`."""
    leader = folder / "leader"
    leader.write_text(LEADS)
    etcdctl = host(folder, etcdctl=REFUSING.format(leader=leader, said=said, then=then))
    return MoveLeader("n1", "n2", 0xA2, ("etcdctl",), stops).run(etcdctl, quiet)


def test_a_hand_over_that_etcd_refuses_fails_the_step(tmp_path: Path) -> None:
    with pytest.raises(CommandFailed, match="exit 69: Error: context deadline exceeded") as caught:
        refused(tmp_path, "context deadline exceeded")
    assert "n1 is still the leader, and its etcd is unchanged" in caught.value.hint
    assert [call for call in calls(tmp_path) if "move-leader" in call] == ["etcdctl move-leader a2"] * 2


def test_move_leader_succeeds_if_leadership_already_moved(tmp_path: Path) -> None:
    """The request came too late: etcdctl fails, and there is no leadership left to transfer."""
    then = f"echo '{FOLLOWS}' >{tmp_path / 'leader'};"
    assert refused(tmp_path, "no leader endpoint given at [https://10.0.0.1:2379]", then) is None
    assert len([call for call in calls(tmp_path) if "move-leader" in call]) == 1


@pytest.mark.parametrize("said", ["etcdserver: permission denied", "etcdserver: user name not found"])
def test_move_leader_denied_by_auth_is_only_reported_before_a_stop(tmp_path: Path, said: str) -> None:
    """etcd's auth denies the transfer to us, but the member hands over by itself when it stops."""
    message = refused(tmp_path, said) or ""
    assert f"etcd's auth denies `move-leader` (Error: {said})" in message


def test_move_leader_denied_by_auth_fails_if_no_stop_follows(tmp_path: Path) -> None:
    with pytest.raises(CommandFailed, match="etcd's auth denies `move-leader`") as caught:
        refused(tmp_path, "etcdserver: permission denied", stops=False)
    assert "n1 is still the leader, and nothing was stopped. This needs an etcd user" in caught.value.hint
    assert "--user root move-leader a2" in caught.value.hint


# -- data and files --------------------------------------------------------------------------


def test_data_is_moved_aside_once(tmp_path: Path) -> None:
    data = tmp_path / "var/lib/etcd"
    (data / "member").mkdir(parents=True)
    step = MoveAside("n1", "/var/lib/etcd", "20261121T050000")
    for _ in range(2):
        step.run(host(tmp_path), quiet)
    assert sorted(path.name for path in data.parent.iterdir()) == ["etcd.20261121T050000"]
    assert (data.parent / "etcd.20261121T050000/member").is_dir()


def test_the_identity_is_kept_with_the_data_moved_aside(tmp_path: Path) -> None:
    """A destroy can be undone only if the old data still shows which member it belongs to."""
    data = tmp_path / "var/lib/etcd"
    (data / "member").mkdir(parents=True)
    whose = Identity("demo", "c1", "a", "n1")
    MoveAside("n1", "/var/lib/etcd", "S", whose).run(host(tmp_path), quiet)
    assert (data.parent / "etcd.S/etcdctl-remote.identity").read_bytes() == whose.encode()


def test_move_aside_fails_if_the_target_already_exists(tmp_path: Path) -> None:
    data = tmp_path / "var/lib/etcd"
    for folder in (data, data.with_name("etcd.S")):
        (folder / "member").mkdir(parents=True)
    with pytest.raises(CommandFailed):
        MoveAside("n1", "/var/lib/etcd", "S").run(host(tmp_path), quiet)
    assert (data / "member").is_dir()


def test_remove_deletes_only_the_named_paths(tmp_path: Path) -> None:
    etc = tmp_path / "etc"
    (etc / "pki/g1").mkdir(parents=True)
    (etc / "kept").write_text("x")
    (etc / "link").symlink_to("kept")
    Remove("n1", "remove", ("/etc/pki", "/etc/link", "/etc/gone", "/etc/-rf")).run(host(tmp_path), quiet)
    assert [path.name for path in etc.iterdir()] == ["kept"]


def test_remove_takes_empty_parents_along(tmp_path: Path) -> None:
    for folder in ("etc/etcd/pki", "opt/etcd/v3.6.14"):
        (tmp_path / folder).mkdir(parents=True)
    (tmp_path / "opt/etcd/theirs").touch()
    parents = ("/etc/etcd", "/opt/etcd")
    Remove("n1", "remove", ("/etc/etcd/pki", "/opt/etcd/v3.6.14"), parents).run(host(tmp_path), quiet)
    assert not (tmp_path / "etc/etcd").exists()
    assert [path.name for path in (tmp_path / "opt/etcd").iterdir()] == ["theirs"]


@runs("data/move_aside", "data/move_aside.owner")
def test_data_in_a_mount_point_is_moved_aside_within_the_mount(tmp_path: Path) -> None:
    data = tmp_path / "var/lib/etcd"
    for name in ("member", "lost+found", ".hidden"):
        (data / name).mkdir(parents=True)
    for _ in range(2):
        MoveAside("n1", "/var/lib/etcd", "S").run(host(tmp_path, mountpoint=""), quiet)
    assert sorted(path.name for path in data.iterdir()) == [".hidden", "lost+found", "moved-aside.S"]
    assert sorted(path.name for path in (data / "moved-aside.S").iterdir()) == ["member"]


@pytest.mark.parametrize("linked", [True, False])
def test_remove_leaves_certificates_of_others(tmp_path: Path, linked: bool) -> None:
    pki = tmp_path / "etc/etcd/pki"
    (pki / "0123456789abcdef").mkdir(parents=True)
    if linked:
        (pki / "current").symlink_to("0123456789abcdef")
    for name in ("ca.pem", "0123456789abcdeg"):
        (pki / name).touch()
    step = Remove("n1", "remove", (), ("/etc/etcd/pki", "/etc/etcd"), certificates="/etc/etcd/pki")
    step.run(host(tmp_path), quiet)
    assert {path.name for path in pki.iterdir()} == {"ca.pem", "0123456789abcdeg"}


@runs("files/remove")
def test_a_mount_point_is_emptied_not_removed(tmp_path: Path) -> None:
    data = tmp_path / "var/lib/etcd"
    (data / "member/wal").mkdir(parents=True)
    Remove("n1", "delete", ("/var/lib/etcd",)).run(host(tmp_path, mountpoint=""), quiet)
    assert list(data.iterdir()) == []


# -- systemd ---------------------------------------------------------------------------------


@runs("systemd/stop")
def test_stop_calls_systemctl_stop_and_waits(tmp_path: Path) -> None:
    StopEtcd("n1").run(host(tmp_path, systemctl=""), quiet)
    assert calls(tmp_path) == ["systemctl stop etcd.service"]


@pytest.mark.parametrize("ends", [True, False])
@runs("systemd/kill")
def test_stop_kills_a_slow_member_whose_data_will_be_replaced(tmp_path: Path, ends: bool) -> None:
    """etcd would wait seven seconds for watching clients. It gets one, and is then killed without a failed unit."""
    state = '[ "$1" != show ] || echo ' + ("inactive" if ends else "deactivating")
    StopEtcd("n1", replaced=True).run(host(tmp_path, systemctl=state, sleep=""), quiet)
    asked = [call for call in calls(tmp_path) if "show" not in call and "sleep" not in call]
    killing = (
        ["kill --signal=KILL", "stop --job-mode=ignore-requirements", "reset-failed"] if not ends else []
    )
    assert asked == [
        f"systemctl {verb} etcd.service"
        for verb in ("stop --no-block --job-mode=ignore-requirements", *killing)
    ]


@pytest.mark.parametrize("code", [0, 1, 124], ids=["ready", "failed", "needs others"])
def test_restart_waits_a_limited_time_and_leaves_the_verdict_to_the_gate(tmp_path, code):
    RestartEtcd("n1").run(host(tmp_path, systemctl="", timeout=f"exit {code}"), quiet)
    assert calls(tmp_path) == [
        "systemctl restart --no-block etcd.service",
        "timeout 3 systemctl start --job-mode=fail etcd.service",
    ]


@runs("systemd/restart")
def test_restart_fails_if_systemd_refuses(tmp_path: Path) -> None:
    with pytest.raises(CommandFailed):
        RestartEtcd("n1").run(host(tmp_path, systemctl="exit 5"), quiet)
    assert len(calls(tmp_path)) == 1


@pytest.mark.parametrize(
    ("state", "verb"), [("dead", "start"), ("running", "start"), ("auto-restart", "restart")]
)
@runs("systemd/start")
def test_start_uses_restart_if_systemd_is_waiting_to_retry(tmp_path: Path, state: str, verb: str) -> None:
    """While systemd waits to retry a crashed unit, a `start` would only be queued."""
    StartEtcd("n1").run(host(tmp_path, systemctl=f'[ "$1" != show ] || echo {state}'), quiet)
    assert calls(tmp_path)[1:] == [f"systemctl {verb} --no-block etcd.service"]


def test_start_waits_a_limited_time_for_earlier_members(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    answers = {"10.0.0.1:2380": iter([False, True]), "10.0.0.2:2380": repeat(False)}
    asked: list[str] = []

    def speaks(host: Host, url: str, own: object, seconds: float) -> bool:
        asked.append(url.removeprefix("https://"))
        return next(answers[asked[-1]])

    monkeypatch.setattr(wire, "responds", speaks)
    monkeypatch.setattr(node, "HEAD_START", 0.2)
    StartEtcd("n3", after=("https://10.0.0.1:2380", "https://10.0.0.2:2380")).run(
        host(tmp_path, systemctl=""), quiet
    )
    assert asked[:3] == ["10.0.0.1:2380"] * 2 + ["10.0.0.2:2380"]
    assert set(asked[3:]) <= {"10.0.0.2:2380"}
    assert calls(tmp_path)[1:] == ["systemctl start --no-block etcd.service"]


@pytest.mark.parametrize(
    ("state", "then"), [("enabled", "daemon-reload"), ("disabled", "enable --quiet etcd.service")]
)
@runs("systemd/load")
def test_load_unit_reloads_systemd_exactly_once(tmp_path: Path, state: str, then: str) -> None:
    """Enabling reloads too, so there is one reload either way."""
    LoadUnit("n1").run(host(tmp_path, systemctl=f'[ "$1" != is-enabled ] || echo {state}'), quiet)
    assert calls(tmp_path) == ["systemctl is-enabled etcd.service", f"systemctl {then}"]


def test_failed_unit_install_has_a_hint_that_fits_the_cause() -> None:
    unit = FileSpec("/etc/systemd/system/etcd.service", b"")
    for status, hint in ((units.BAD_UNIT, "fix it under `service`"), (28, "free some space")):
        there = CannedHost("n1", {"write": command_result(stderr="what was seen", exit=status)})
        with pytest.raises(CommandFailed, match="what was seen") as caught:
            InstallUnit("n1", unit).run(cast("Host", there), quiet)
        assert hint in caught.value.hint


@runs("systemd/forget")
def test_forget_unit_disables_and_removes_the_unit_but_keeps_drop_ins(tmp_path: Path) -> None:
    unit = tmp_path / "etc/systemd/system/etcd.service"
    dropin = unit.with_name("etcd.service.d") / "mine.conf"
    dropin.parent.mkdir(parents=True)
    dropin.touch()
    unit.touch()
    machine = host(tmp_path, systemctl='[ "$1" != reset-failed ]')
    ForgetUnit("n1").run(machine, quiet)
    assert not unit.exists()
    assert dropin.exists()
    assert [call.split()[1] for call in calls(tmp_path)] == ["disable", "daemon-reload", "reset-failed"]
    machine.run(units.forget_unit("/etc/systemd/system/etcd.service"))
    assert [call.split()[1] for call in calls(tmp_path)[3:]] == ["daemon-reload", "reset-failed"]


@runs("install/create_user")
def test_create_user_adds_a_system_user_only_if_missing(tmp_path: Path) -> None:
    made = host(tmp_path, getent="exit 2", id="exit 1", groupadd="", useradd="")
    CreateUser("n1", "etcd", "/srv/etcd").run(made, quiet)
    group, user = (call for call in calls(tmp_path) if call.startswith(("groupadd", "useradd")))
    assert group == "groupadd --system -- etcd"
    assert "--system --no-create-home --home-dir /srv/etcd --gid etcd" in user
    assert user.endswith("-- etcd")
    (tmp_path / "calls").unlink()
    there = host(tmp_path, getent="", id="", groupadd="", useradd="")
    CreateUser("n1", "etcd", "/srv/etcd").run(there, quiet)
    assert [call.split()[0] for call in calls(tmp_path)] == ["getent", "id"]


def test_steps_are_verb_phrases() -> None:
    assert [
        str(step)
        for step in (
            CreateUser("n1", "etcd", "/d"),
            StartEtcd("n1"),
            MoveLeader("n1", "n2", 1, ()),
            MoveAside("n1", "/d", "S"),
            LoadUnit("n1"),
        )
    ] == [
        "create system user etcd",
        "start etcd",
        "transfer leadership to n2, if n1 is the leader",
        "move /d aside to /d.S",
        "load and enable etcd.service",
    ]
