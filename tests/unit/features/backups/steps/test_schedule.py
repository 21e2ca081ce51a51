"""The steps that have a node take a scheduled backup now, and that remove its schedule."""

import os
import shutil
from pathlib import Path
from typing import Any

import pytest

from etcdctl_remote.errors import CommandFailed
from etcdctl_remote.features.backups.steps.schedule import MAX_RUN_SECONDS, TakeBackup
from etcdctl_remote.plan.steps.timer import ForgetTimer
from tests.shells import runs
from tests.simulation.fake_hosts import CannedHost, LocalHost, command_result

pytestmark = runs()

NOBODY = 65534

# Each poll for the job adds a line to the file `calls`. The first two get a job's ID, 7, and the third gets nothing.
FAKE_SYSTEMCTL = """#!/bin/sh
# systemctl: the service's job runs for two polls, and then ends with the given result
case $* in
  *Job*) echo >>{calls}; [ "$(wc -l <{calls})" -gt 2 ] || echo 7 ;;
  *Result*) echo {result} ;;
esac
"""


def test_long_wait_for_a_backup_is_a_read_only_command() -> None:
    host = CannedHost("n1", {"take a backup": command_result("it is the turn of n2\n")})
    result: Any = TakeBackup("n1").run(host, lambda done, total: None)  # type: ignore[arg-type]
    assert result == "it is the turn of n2"
    assert all(command.timeout < 120 for command in host.asked if command.writes)
    assert host.asked[-1].timeout == MAX_RUN_SECONDS


@pytest.mark.parametrize("result", ["success", "exit-code"])
@runs("backups/start", "backups/await")
def test_take_backup_waits_and_reports_the_last_log_line(tmp_path: Any, result: str) -> None:
    for name, text in (
        ("systemctl", FAKE_SYSTEMCTL.format(calls=tmp_path / "calls", result=result)),
        # journalctl gives the service's last log line, "so it is". With `--sync`, it prints nothing.
        ("journalctl", '#!/bin/sh\n[ "$1" = --sync ] || echo so it is\n'),
    ):
        (tmp_path / name).write_text(text)
        (tmp_path / name).chmod(0o755)
    host: Any = LocalHost("n1", path=f"{tmp_path}:{LocalHost.path}")
    step = TakeBackup("n1")
    if result == "success":
        assert step.run(host, lambda done, total: None) == "so it is"
    else:
        with pytest.raises(CommandFailed, match="so it is"):
            step.run(host, lambda done, total: None)
    assert (tmp_path / "calls").read_text().count("\n") == 3  # two polls see the job, and the third its end


# `${each#/}` differs from `$each` only for an absolute path, so options are not logged.
LOGGING_RM = """#!/bin/sh
# rm: logs the user's ID and the name of each file that it removes
for each; do [ "$each" = "${each#/}" ] || echo "$(id -u) ${each##*/}" >>%s; done
exec /bin/rm "$@"
"""


@pytest.mark.skipif(os.geteuid() != 0 or not shutil.which("setpriv"), reason="needs root to become nobody")
@runs("backups/unschedule")
def test_removal_keeps_backups_and_deletes_leftovers_as_their_owner(tmp_path: Path) -> None:
    for place in (tmp_path, *tmp_path.parents):  # the user nobody must be able to reach the folder
        if not place.stat().st_mode & 0o001:  # others may not enter it
            place.chmod(0o755)
    folder = tmp_path / "backups"
    log = tmp_path / "log"
    folder.mkdir()
    os.chown(folder, NOBODY, NOBODY)
    log.touch()
    log.chmod(0o666)
    for name, text in (("systemctl", "#!/bin/sh\n"), ("rm", LOGGING_RM % log)):
        (tmp_path / name).write_text(text)
        (tmp_path / name).chmod(0o755)
    backup_files = ["demo-20261121T050000Z.db", "demo-20261121T050000Z.db.json"]
    partial = "demo-20261121T060000Z.db.part"
    for name in (*backup_files, partial):
        (folder / name).touch()
    (tmp_path / "backup.sh").touch()
    host: Any = LocalHost("n1", path=f"{tmp_path}:{LocalHost.path}")

    ForgetTimer("n1", (str(tmp_path / "backup.sh"),), str(folder)).run(host, lambda done, total: None)
    assert sorted(path.name for path in folder.iterdir()) == backup_files
    # Root removes the script and systemd's stamp of the timer. The folder's owner removes the partial backup.
    assert log.read_text().splitlines() == ["0 backup.sh", "0 stamp-etcd-backup.timer", f"{NOBODY} {partial}"]

    # A folder without backups is removed.
    for name in backup_files:
        (folder / name).unlink()
    ForgetTimer("n1", (), str(folder)).run(host, lambda done, total: None)
    assert not folder.exists()
