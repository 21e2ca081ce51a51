"""The scripts that write units, and the trial start, with a fake systemd.

A *trial* starts a temporary unit, t.service, with the [Service] section of etcd's unit. A *rehearsal* first writes the
trial's files.

The fixture `host` is this machine. `host.add(name, code)` puts a fake program first in PATH, and `host.calls` lists the
calls of all fakes. `host.run(script, *arguments)` runs a script, and returns its exit code, stdout and stderr.
"""

import getpass
from pathlib import Path
from typing import Any

import pytest

from etcdctl_remote import scripts
from etcdctl_remote.desired.host.spec import FileSpec
from etcdctl_remote.errors import CommandFailed
from etcdctl_remote.remote import files, units
from etcdctl_remote.remote.host import Command
from tests.shells import runs
from tests.simulation.fake_hosts import LocalHost

from .programs import SILENT_SUCCESS, Programs

FAKE_ANALYZE = 'for unit do :; done; ! grep -q bad "$unit" || echo "$unit:1: Unknown key, ignoring." >&2'
"""A systemd-analyze that complains of a unit with the word `bad`. The empty loop leaves its last argument in `$unit`."""


def write(host: Programs, by: Command, texts: dict[Path, str]) -> None:
    """Write these files on this machine, with the script of the command `by`."""
    here: Any = LocalHost("n1", host.path)
    files.write(here, [FileSpec(str(path), text.encode()) for path, text in texts.items()], by=by)


def systemctl_calls(host: Programs) -> list[str]:
    return [call.removeprefix("systemctl ") for call in host.calls if call.startswith("systemctl ")]


@runs("systemd/write_unit")
@pytest.mark.parametrize(
    ("state", "loads"), [("enabled", "daemon-reload"), ("disabled", "enable --quiet etcd.service")]
)
def test_a_unit_is_linted_before_it_takes_its_place(
    host: Programs, tmp_path: Path, state: str, loads: str
) -> None:
    host.add("systemd-analyze", FAKE_ANALYZE)
    host.add("systemctl", f'[ "$1" != is-enabled ] || echo {state}')
    unit = tmp_path / "it's $a place" / "etcd.service"
    unit.parent.mkdir()
    unit.write_text("old")

    with pytest.raises(CommandFailed, match="systemd would ignore bad=1") as caught:
        write(host, units.replace_unit(), {unit: "bad=1\n"})
    assert (caught.value.exit_status, unit.read_text(), systemctl_calls(host)) == (units.BAD_UNIT, "old", [])
    assert list(unit.parent.iterdir()) == [unit]

    write(host, units.replace_unit(["bad=1"]), {unit: "bad=1\n"})  # now systemd may ignore that line
    assert (unit.read_text(), systemctl_calls(host)) == ("bad=1\n", ["is-enabled etcd.service", loads])
    assert list(unit.parent.iterdir()) == [unit]


@runs()
def test_unit_is_written_and_enabled_when_lint_is_off(host: Programs, tmp_path: Path) -> None:
    host.add("systemd-analyze", FAKE_ANALYZE)
    host.add("systemctl")
    write(host, units.replace_unit(lint=False), {tmp_path / "etcd.service": "bad=1\n"})
    assert host.calls == ["systemctl is-enabled etcd.service", "systemctl enable --quiet etcd.service"]


@runs("systemd/await_start")
def test_await_start_exits_0_when_the_start_fails(host: Programs) -> None:
    host.add("systemctl", "exit 1")
    assert host.run("systemd/await_start", "etcd.service").code == 0
    assert host.calls == ["systemctl start etcd.service"]


@runs("systemd/write_timer")
def test_a_timer_starts_once_both_units_are_accepted(host: Programs, tmp_path: Path) -> None:
    host.add("systemd-analyze", FAKE_ANALYZE)
    host.add("systemctl")
    service = tmp_path / "units/b.service"
    timer = tmp_path / "units/b.timer"

    with pytest.raises(CommandFailed, match="systemd would ignore bad=1"):
        write(host, units.replace_timer("b.timer"), {service: "A=1\n", timer: "bad=1\n"})
    assert list(timer.parent.iterdir()) == []

    write(host, units.replace_timer("b.timer"), {service: "A=1\n", timer: "B=1\n"})
    assert sorted(timer.parent.iterdir()) == [service, timer]
    assert systemctl_calls(host) == ["daemon-reload", "enable --quiet --now b.timer"]


@runs("systemd/journal")
def test_journalctl_output_and_exit_code_are_passed_on(host: Programs) -> None:
    host.add("journalctl", 'echo "$@"; exit 3')
    assert host.run("systemd/journal", "-u", "etcd.service") == (3, "-u etcd.service\n", "")


def fake_trial_systemd(host: Programs, folder: Path, output: str) -> dict[str, object]:
    """Fake a systemd whose trial unit prints `output`, and that keeps a copy of the unit. Return the paths to swap."""
    for name in ("mount", "umount", "journalctl"):
        host.add(name)
    started = f"cp {folder}/system/t.service {folder}/started; printf '{output}' >{folder}/trial/said"
    host.add("systemctl", f'[ "$1" != start ] || {{ {started}; }}')
    (folder / "system/etcd.service.d").mkdir(parents=True)
    return {"/run/systemd/system": folder / "system"}


UNIT = f"[Unit]\nAfter=x\n[Service]\nUser={getpass.getuser()}\nSyslogIdentifier=%n\n"


@runs("install/trial")
def test_a_trial_has_the_service_sections_only(host: Programs, tmp_path: Path) -> None:
    # A trial's last line is `@@` and its exit code.
    swapped = fake_trial_systemd(host, tmp_path, "@@0\\n")
    place = tmp_path / "trial"
    place.mkdir()
    (place / "unit").write_text(UNIT)
    (place / "last").write_text("Type=oneshot\n")  # lines for the end of the trial's unit
    (tmp_path / "system/etcd.service.d/own.conf").write_text("[Unit]\nConflicts=y\n[Service]\nNice=1\n")
    assert (
        host.run("install/trial", place, "t.service", tmp_path / "system/etcd.service", swapped=swapped)
        == SILENT_SUCCESS
    )
    service = (tmp_path / "started").read_text().partition("[Service]")[2]
    assert service.split() == [
        f"User={getpass.getuser()}",
        "SyslogIdentifier=etcd.service",
        "Nice=1",
        "Type=oneshot",
    ]
    assert not place.exists()
    assert not (tmp_path / "system/t.service").exists()


@runs("install/rehearse")
def test_rehearsal_returns_the_exit_code_of_the_trial_start(host: Programs, tmp_path: Path) -> None:
    # A trial's last line is `@@` and its exit code. 81 means that no client could connect.
    swapped = fake_trial_systemd(host, tmp_path, "no client\\n@@81\\n")
    place = tmp_path / "trial"
    sent = [FileSpec(f"{place}/unit", UNIT.encode()), FileSpec(f"{place}/last", b"")]
    by = Command(
        scripts.load("install/rehearse"), (str(place), "t.service", f"{tmp_path}/system/etcd.service")
    )
    command, payload = files.build_write_command(sent, dirs=(), links=(), nonce="0", by=by)
    outcome = host.run("install/rehearse", *command.args, swapped=swapped, given=payload)
    assert outcome == (81, "", "no client\n")
    assert not place.exists()
