"""`restore --from latest` in a script brings back the latest data, or exits 4 and changes nothing."""

import re

import pytest

from etcdctl_remote.features.lab.hosts import execute
from tests import exit_codes
from tests.cluster import drive
from tests.matrix.recovery.numbered_keys import count_keys, write_keys

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

RUN_TIMER = "sleep 1; systemctl start etcd-backup"  # backups are named by the second
DELETE_ALL = "etcdctl.sh del --prefix /key/"


def test_latest_never_ends_well_with_other_data_than_the_latest(lab_factory, tmp_path):
    lab = lab_factory(nodes=1)
    (node,) = lab.nodes
    confirm = ("--confirm", lab.name)
    share = tmp_path / "nas"
    share.mkdir()
    drive.edit(lab, backup=f"{{to: [backups, {share}/etcd], schedule: 1d}}")
    drive.deploy(lab)

    def refusal():
        before = drive.pids(lab)
        done = drive.run(lab, "restore", "--from", "latest", *confirm, "-o", "json")
        assert (done.code, drive.pids(lab)) == (exit_codes.REFUSED, before), done
        return done.json()["error_code"], re.findall("`restore --from ([^ `]+)", done.json()["hint"])

    # The timer has 25 keys more than the backup.
    write_keys(node, 1, 19)
    good = drive.document(lab, "backup")["name"]
    write_keys(node, 20, 44)
    execute(node, f"{RUN_TIMER}; {DELETE_ALL}; {RUN_TIMER}")
    code, (of_timer, stored) = refusal()
    assert (code, stored) == ("gives-up-writes", good)
    listed = drive.document(lab, "backup.list")["backups"]
    assert {of_timer: False, good: True}.items() <= {each["name"]: each["drilled"] for each in listed}.items()
    assert drive.document(lab, "status")["backups"] == listed
    drive.must(lab, "restore", "--from", of_timer, *confirm, "--allow", "unverified-backup")
    assert count_keys(node) == 44

    # The newest backup has garbage, and a restore passes it over.
    write_keys(node, 45, 60)
    garbage = drive.document(lab, "backup")["name"]
    drive.must(lab, "restore", "--from", good, *confirm)
    assert refusal() == ("backup-passed-over", [good, garbage])
    saved = drive.document(lab, "maintain", "-y")["backup"]  # it is due, because the cluster has a new ID
    assert saved

    share.rename(tmp_path / "away")
    assert refusal()[0] == "unread-backups"
    (tmp_path / "away").rename(share)

    # One plain deletion needs no flag, until cron has saved the empty cluster.
    execute(node, f"{DELETE_ALL}; {RUN_TIMER}")
    drive.must(lab, "restore", "--from", "latest", *confirm)
    assert count_keys(node) == 19
    execute(node, DELETE_ALL)
    drive.must(lab, "backup")
    assert refusal()[0] == "fewer-keys"

    (share / "etcd" / saved).unlink()
    findings = drive.run(lab, "maintain", "-y", "-o", "json").json()["findings"]
    assert [finding["code"] for finding in findings] == ["backups-vanished", "fewer-keys"]
