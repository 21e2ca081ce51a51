"""The scripts of `reboot`.

The fixture `host` is this machine. `host.add(name, code)` puts a fake program first in PATH, and `host.calls` lists the
calls of all fakes. `host.run(script, *arguments)` runs a script, and returns its exit code, stdout and stderr.
"""

import pytest

from etcdctl_remote.features.upkeep.boot import read_boot
from etcdctl_remote.features.upkeep.reboot import own_boot
from tests.shells import runs
from tests.simulation.fake_hosts import LocalHost


@runs("upkeep/reboot/look")
@pytest.mark.parametrize("needed", [False, True])
def test_boot_state_is_read_and_includes_the_answer_of_needs_restarting(host, tmp_path, needed):
    host.add("systemctl", "echo 5 etcd.service start waiting")  # a job of the boot is still queued
    host.add("needs-restarting", f"exit {int(needed)}")  # 1 means that a reboot is needed
    host.add("stat", "echo filesystem tmpfs")
    local = LocalHost("n1", host.path)
    boot = read_boot(local, (str(tmp_path),))
    assert boot.id == own_boot()
    assert boot.booting is True
    assert boot.data_in_memory is True
    # This machine may itself need a reboot.
    assert boot.needs_reboot == (needed or read_boot(local).needs_reboot)


@runs("upkeep/reboot/run")
def test_the_command_gives_its_output_and_exit_code(host, tmp_path):
    # `cat` ends at once, because the command gets no input. Both outputs arrive as one.
    command = 'echo "$DEBIAN_FRONTEND"; cat; echo bad >&2; exit 7'
    assert host.run("upkeep/reboot/run", command, tmp_path / "out")[:2] == (7, "noninteractive\nbad\n")
    assert (tmp_path / "out").stat().st_mode & 0o777 == 0o600


@runs("upkeep/reboot/stop")
@pytest.mark.parametrize("code", [0, 1])
def test_etcd_is_stopped_only_once_its_start_is_arranged(host, code):
    """The start is arranged by a transient unit, which waits until the run has released the lock."""
    host.add("systemd-run", f"exit {code}")  # with 1, it cannot be arranged
    host.add("systemctl")
    assert host.run("upkeep/reboot/stop", "/run/a.lock").code == code
    assert host.calls[0].endswith(
        "flock /run/a.lock true && flock /run/a.busy systemctl start --no-block etcd.service"
    )
    assert host.calls[1:] == (["systemctl stop etcd.service"] if code == 0 else [])


@runs("upkeep/reboot/reboot")
def test_the_reboot_does_not_wait(host):
    stub = host.add("stub")  # replaces systemctl in the text, so the real one cannot run
    assert host.run("upkeep/reboot/reboot", swapped={"systemctl": stub}).code == 0
    assert host.calls == ["stub --no-block reboot"]


@runs("upkeep/reboot/stay_stopped")
def test_the_arranged_start_is_cancelled_by_the_name_of_its_unit(host):
    host.add("systemd-run")
    host.add("systemctl")
    host.run("upkeep/reboot/stop", "/run/a.lock")
    assert host.run("upkeep/reboot/stay_stopped").code == 0
    assert "--unit=etcdctl-remote-start-" in host.calls[0]
    assert host.calls[-1] == "systemctl stop etcdctl-remote-start-*.service"
