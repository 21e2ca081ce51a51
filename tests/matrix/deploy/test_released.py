"""This version takes over from each released version. `tests/journeys/test_released.py` has the basic case.

A task runs with the released version if it gets `program=`, and otherwise with this one.
`installed_cluster` sets a cluster up as another tool would, and writes the key `precious` with the value "kept".
"""

import base64
import json
from dataclasses import replace
from pathlib import Path

import pytest
import yaml

from etcdctl_remote.features.lab.hosts import execute
from tests import exit_codes, released
from tests.cluster import adopting, attached, compatibility, drive, folders, installers
from tests.cluster import declared_clients as clients
from tests.cluster.installers import INSTALLERS, installed_cluster
from tests.waiting import until

pytestmark = pytest.mark.cluster

# Restarts the unit $1 without the data in $2.
START_EMPTY = 'systemctl stop "$1"; rm -r "$2/member"; systemctl start "$1"'
# `former` is a released version of our program. Each mark runs a test with every release from that one on.
SINCE_0_3 = pytest.mark.parametrize("former", released.since("0.3.0"), indirect=True)
SINCE_0_4 = pytest.mark.parametrize("former", released.since("0.4.0"), indirect=True)
SINCE_0_5 = pytest.mark.parametrize("former", released.since("0.5.0"), indirect=True)
SINCE_0_6 = pytest.mark.parametrize("former", released.since("0.6.0"), indirect=True)


@pytest.mark.parametrize("former", released.COMMITS, indirect=True)
def test_cluster_and_backups_of_a_released_version_still_work(
    lab_factory: drive.Factory, former: released.Installed
) -> None:
    """Here the released version also installs etcd itself."""
    lab3 = lab_factory(version=compatibility.ETCD)
    drive.must(lab3, "deploy", "-y", program=compatibility.program(former))
    drive.put(lab3.nodes[0], "before", "kept")
    drive.must(lab3, "backup", program=compatibility.program(former))

    compatibility.deploy_without_restart(lab3)

    drive.put(lab3.nodes[0], "before", "overwritten")
    unsigned = ("--allow", "unverified-backup") if former.version == "0.1.0" else ()
    drive.must(lab3, "restore", "--from", "latest", "--confirm", lab3.name, *unsigned)
    assert {drive.get(node, "before") for node in lab3.nodes} == {"kept"}
    drive.assert_converged(lab3)


@pytest.mark.preinstalled
@SINCE_0_3
def test_clients_and_auth_of_a_released_version_stay_as_they_are(lab_factory, former):
    lab = lab_factory(version=compatibility.ETCD)
    n1 = lab.nodes[0]
    program = compatibility.program(former)
    execute(n1, "touch /srv/reloads")
    app = {"hosts": ["n1"], "prefix": "/app/", "reload": "echo reloaded >>/srv/reloads"}
    clients.declare(lab, auth=True, app=app, web={**app, "kind": "gateway"})
    drive.must(lab, "deploy", "-y", program=program)
    drive.put(n1, "/app/before", "kept")
    drive.must(lab, "backup", program=program)
    auth_before = clients.auth_state(n1)
    reloads_before = execute(n1, "cat /srv/reloads")

    compatibility.deploy_without_restart(lab)
    assert clients.auth_state(n1) == auth_before
    assert execute(n1, "cat /srv/reloads") == reloads_before

    drive.must(lab, "rotate-certs", "--passwords", "-y")
    assert execute(n1, "cat /srv/reloads") != reloads_before
    drive.put(n1, "/app/before", "overwritten")
    drive.must(lab, "restore", "--from", "latest", "--confirm", lab.name)
    for name in ("app", "web"):
        assert clients.ask(lab, n1, name, "get", "/app/before") == "kept"
        assert "permission denied" in clients.ask(lab, n1, name, "get", "/other")
    drive.assert_converged(lab)


@SINCE_0_3
def test_cluster_adopted_by_a_released_version_needs_no_restart_and_can_be_given_back(lab3, former, tmp_path):
    installer = INSTALLERS["kubespray"]
    program = compatibility.program(former)
    with installed_cluster(lab3, installer, tmp_path):
        assert adopting.inspect_hosts(lab3, program=program).code == 0
        before = adopting.files(lab3)
        drive.must(lab3, "adopt", "-y", program=program)

        assert "nothing to do" in drive.must(lab3, "adopt", "-y").out
        compatibility.deploy_without_restart(lab3)

        drive.must(lab3, "adopt", "--undo", "-y")
        assert adopting.managers(lab3, installer) == ["theirs"] * 3
        assert adopting.files(lab3) == before


@SINCE_0_4
def test_attached_cluster_restored_by_a_released_version_is_recognised_and_can_go_back(
    lab3, former, tmp_path
):
    installer = INSTALLERS["kubespray"]
    program = compatibility.program(former)

    def values():
        return {installers.etcdctl(node, installer, "get", "precious").split()[-1] for node in lab3.nodes}

    with installed_cluster(lab3, installer, tmp_path):
        adopting.attach(lab3, program=program)
        backup = drive.must(lab3, "backup", "-o", "json", program=program).json()["name"]
        colleague = folders.copy(lab3, tmp_path / "colleague")
        installers.etcdctl(lab3.nodes[0], installer, "put", "precious", "later")
        folders.run_with_confirm(lab3, "restore", "--from", "latest", program=program)
        assert values() == {"kept"}

        # Only the hosts' record of the restore leads from the colleague's cluster ID to the new one.
        assert colleague.inventory.read_text() != lab3.inventory.read_text()
        attached.await_healthy(colleague)
        folders.run_with_confirm(lab3, "restore", "--undo")
        assert values() == {"later"}
        folders.run_with_confirm(lab3, "restore", "--from", backup)
        assert values() == {"kept"}
        attached.await_healthy(lab3)


@pytest.mark.preinstalled
@SINCE_0_4
def test_store_shared_by_a_released_version_is_fetched_and_changed_from_a_new_laptop(
    lab_factory, former, tmp_path
):
    lab = lab_factory(nodes=1, version=compatibility.ETCD)
    program = compatibility.program(former)
    compatibility.share_store(lab, tmp_path)
    folders.run_with_confirm(lab, "deploy", program=program)
    drive.put(lab.nodes[0], "before", "kept")
    drive.must(lab, "backup", program=program)
    last_change = compatibility.last_change(lab, former)

    # A copy of the folder without the certificates and the journal.
    laptop = folders.copy(lab, tmp_path / "laptop", "certs", "*.jsonl")
    assert drive.document(laptop, "status")["last_change"] == last_change
    folders.run_with_confirm(laptop, "deploy")
    drive.must(laptop, "rotate-certs", "--force", "-y")
    drive.assert_converged(lab)

    drive.put(lab.nodes[0], "before", "overwritten")
    folders.run_with_confirm(laptop, "restore", "--from", "latest")
    assert drive.get(lab.nodes[0], "before") == "kept"


@SINCE_0_5
def test_member_remembered_by_a_released_version_is_saved_after_its_unit_is_gone(
    lab_factory, former, tmp_path
):
    """Only `attach.members` then says where the data is."""
    lab = lab_factory(nodes=1)
    (node,) = lab.nodes
    installer = replace(INSTALLERS["how-to"], data="/srv/store")
    unit = f"{installers.UNITS}/{installer.unit}"
    with installed_cluster(lab, installer, tmp_path):
        adopting.attach(lab, program=compatibility.program(former))
        remembered = yaml.safe_load(lab.inventory.read_text())["attach"]["members"]
        assert remembered == {"n1": {"run_by": installer.unit, "data_dir": installer.data}}
        installers.etcdctl(node, installer, "put", "precious", "later")

        # Stop the member, and take its unit away.
        execute(
            node,
            'systemctl disable --now "$1"; mv "$2" /srv/unit; systemctl daemon-reload',
            installer.unit,
            unit,
        )

        # The backup of a stopped cluster is unconfirmed, so the task fails although it saves the data.
        backup = attached.run(lab, "backup -o json", exit_codes.FAILED).json()["name"]
        execute(
            node, 'mv /srv/unit "$2"; systemctl daemon-reload; systemctl enable "$1"', installer.unit, unit
        )
        execute(node, 'rm -r "$1/member"', installer.data)
        folders.run_with_confirm(lab, "restore", "--from", backup)
        assert installers.etcdctl(node, installer, "get", "precious").split() == ["precious", "later"]
        attached.await_healthy(lab)


@SINCE_0_5
def test_backup_that_a_released_version_took_after_a_loss_is_not_the_latest(lab_factory, former, tmp_path):
    lab = lab_factory(nodes=1)
    (node,) = lab.nodes
    installer = INSTALLERS["how-to"]
    program = compatibility.program(former)
    with installed_cluster(lab, installer, tmp_path):
        adopting.attach(lab, program=program)
        good = drive.must(lab, "backup", "-o", "json", program=program).json()
        execute(node, START_EMPTY, installer.unit, installer.data)
        empty = drive.run(lab, "backup", "-o", "json", program=program).json()
        # A manifest has format 4 if it records a fall of the revision, or a count of the keys.
        assert (empty["format"], empty["drilled"]) == (4, True)

        # This version reads from that manifest which revision the cluster had before.
        listed = compatibility.listed_backups(lab)[empty["name"]]
        assert (listed["fell_from"], listed["doubt"]) == (good["content"]["revision"], None)
        assert compatibility.advice_codes(lab) == ["revision-fell"]
        folders.run_with_confirm(lab, "restore", "--from", "latest")
        assert installers.etcdctl(node, installer, "get", "precious").split() == ["precious", "kept"]
        attached.await_healthy(lab)


@SINCE_0_6
def test_revision_drop_seen_by_a_released_version_is_reported_until_accepted(lab_factory, former, tmp_path):
    """New writes have raised the revision again, so only the journal shows the fall."""
    lab = lab_factory(nodes=1)
    (node,) = lab.nodes
    installer = INSTALLERS["how-to"]
    program = compatibility.program(former)
    with installed_cluster(lab, installer, tmp_path):
        adopting.attach(lab, program=program)
        reached = drive.must(lab, "backup", "-o", "json", program=program).json()["content"]["revision"]
        execute(node, START_EMPTY, installer.unit, installer.data)
        assert drive.run(lab, "health", program=program).code == exit_codes.FAILED
        for _ in range(reached):  # until the revision is past the backup's
            installers.etcdctl(node, installer, "put", "precious", "later")

        assert compatibility.advice_codes(lab) == ["revision-fell"]
        assert drive.run(lab, "health").code == exit_codes.FAILED
        drive.must(lab, "backup", "--accept", program=program)
        assert compatibility.advice_codes(lab) == []


@pytest.mark.preinstalled
@SINCE_0_6
def test_start_ends_a_released_versions_killed_restore_and_turns_auth_on_again(lab_factory, former):
    lab = lab_factory(nodes=1)
    (node,) = lab.nodes
    program = compatibility.program(former)
    folders.run_with_confirm(lab, "deploy", program=program)
    drive.must(lab, "backup", program=program)
    clients.declare(lab, auth=True, app={"hosts": ["n1"], "prefix": "/app/"})
    folders.run_with_confirm(lab, "deploy", program=program)
    kill_before_ending(lab, former, "record * that the data is in place")
    drive.put(node, "/app/since", "kept")
    assert clients.users(node) == []  # the restored data is from before auth

    folders.run_with_confirm(lab, "start")
    assert clients.ask(lab, node, "app", "get", "/app/since") == "kept"
    assert "permission denied" in clients.ask(lab, node, "app", "get", "/other")
    assert "restore-unfinished" not in compatibility.advice_codes(lab)
    drive.assert_converged(lab)


@SINCE_0_6
def test_start_ends_a_released_versions_killed_restore_when_attached(lab_factory, former, tmp_path):
    lab = lab_factory(nodes=1)
    with attached.changed_after_backup(lab, "kubespray", tmp_path, compatibility.program(former)) as etcdctl:
        kill_before_ending(lab, former, "Record that the data is in place: write *.unfinished")
        attached.run(lab, "start -y")
        assert etcdctl("get", "precious") == "kept"
        assert "restore-unfinished" not in compatibility.advice_codes(lab)
        folders.run_with_confirm(lab, "restore", "--undo")
        assert etcdctl("get", "precious") == "later"


def kill_before_ending(lab, former, step):
    """Kill a released version's restore once its data serves. This version must read that phase from the record."""
    compatibility.kill_after(lab, former, step, "restore", "--from", "latest", "--confirm", lab.name)
    assert "its data is in place" in " ".join(drive.document(lab, "status")["advice"])


@pytest.mark.preinstalled
@SINCE_0_5
def test_backup_by_the_timer_of_a_released_version_is_restored(lab_factory, former, tmp_path):
    lab = lab_factory(nodes=1)
    (node,) = lab.nodes
    program = compatibility.program(former)
    folders.run_with_confirm(lab, "deploy", program=program)
    drive.put(node, "precious", "kept")
    drive.must(lab, "backup.schedule", "--every", "1d", "-y", program=program)
    drive.must(lab, "backup.schedule", "--show")

    for path in execute(node, "ls /var/backups/etcd-*/*").split():
        (tmp_path / Path(path).name).write_bytes(base64.b64decode(execute(node, 'base64 "$1"', path)))
    (backup,) = tmp_path.glob("*.db")
    assert json.loads(Path(f"{backup}.json").read_text())["format"] == 4
    drive.put(node, "precious", "later")
    folders.run_with_confirm(lab, "deploy")
    folders.run_with_confirm(lab, "restore", "--from", str(backup), "--allow", "unverified-backup")
    compatibility.assert_finished(lab, "kept")


@SINCE_0_4
def test_attached_runs_that_a_released_version_left_unfinished_are_finished(lab_factory, former, tmp_path):
    lab = lab_factory(nodes=1)
    restore = f"restore --from latest --confirm {lab.name}"
    undo = f"restore --undo --confirm {lab.name}"
    with attached.changed_after_backup(lab, "kubespray", tmp_path, compatibility.program(former)) as etcdctl:
        kill_at_start(lab, former, restore)
        assert "restore-unfinished" in compatibility.advice_codes(lab)
        attached.run(lab, restore)
        assert etcdctl("get", "precious") == "kept"

        kill_at_start(lab, former, undo)
        assert "restore-unfinished" in compatibility.advice_codes(lab)
        attached.run(lab, undo)
        assert etcdctl("get", "precious") == "later"


def kill_at_start(lab, former, command):
    """Kill the released program while it waits for its member to start. A drop-in delays that start until then."""
    (node,) = lab.nodes
    drop_in = "/etc/systemd/system/etcd.service.d/held.conf"
    execute(node, f"printf '[Service]\\nExecStartPre=/bin/sleep 600\\n' >{drop_in}; systemctl daemon-reload")
    process = drive.start(lab, *command.split(), program=compatibility.program(former))
    until(
        lambda: "start-pre" in execute(node, "systemctl show -P SubState etcd"),
        lambda: f"etcd was not started: {drive.interrupt(process)}",
    )
    process.kill()
    drive.finish(process)
    execute(node, f"systemctl stop etcd; rm {drop_in}; systemctl daemon-reload")
