"""What a restore checks: the hosts and the backup before it, and the members' data afterwards.

Our cluster is `demo`, with n1 to n3 at 10.0.0.1 to 10.0.0.3, on etcd 3.6.14. `BACKUP` is the file demo.db, without a
manifest (the description that is stored with a backup). Its `members` are the peer URLs in the snapshot, and `doubt` says
why its origin is not proven. A marker is the file on a host that names its member and cluster.
"""

from dataclasses import replace
from pathlib import Path

import pytest

from etcdctl_remote.engine.rollout import apply
from etcdctl_remote.engine.rollout.checks.safety import refuse_unrestorable
from etcdctl_remote.engine.session.user_interface import UserInterface
from etcdctl_remote.errors import Failed, Refused, UsageError
from etcdctl_remote.features.backups.fetch import FetchedBackup
from etcdctl_remote.features.recovery import backup_checks
from etcdctl_remote.features.recovery.backup_checks import refuse_newer, refuse_other_cluster
from etcdctl_remote.features.recovery.restore import restore
from etcdctl_remote.features.recovery.verify_members import verify_members
from etcdctl_remote.observed.state import Data
from tests.simulation.builders import desired_cluster
from tests.simulation.consent import unattended_consent
from tests.simulation.deployment import new_deployment
from tests.simulation.fake_hosts import CannedHost, command_result, fake_session
from tests.unit.features.backups.stored.manifests import manifest
from tests.unit.features.recovery.restore_plans import (
    BACKUP,
    observe_for_restore,
    plan_restore,
    restored_world,
    world_with_backup,
)


def test_restore_refuses_hosts_of_another_cluster_or_with_unknown_data(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    state = observe_for_restore(desired, world_with_backup(desired))
    host = state.hosts["n2"]
    assert host.marker
    for strange, reason in (
        (replace(host, marker=replace(host.marker, cluster="theirs")), "is a member of the cluster theirs"),
        (replace(host, marker=None, installed=None), "belongs to another or an older member. Move it aside"),
        (replace(host, marker=None, installed=None, data=Data.UNKNOWN), "did not report"),
    ):
        with pytest.raises(Refused) as caught:
            refuse_unrestorable(desired, replace(state, hosts={**state.hosts, "n2": strange}))
        assert list(caught.value.hosts) == ["n2"]
        assert reason in caught.value.hosts["n2"]

    # Our own member may have lost its data.
    for lost in (Data.NO_LOG, Data.ABSENT, Data.EMPTY):
        refuse_unrestorable(desired, replace(state, hosts={**state.hosts, "n2": replace(host, data=lost)}))


def test_data_comparison_is_skipped_with_a_note_when_auth_denies_it(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    state = restored_world(desired).observe()
    denied = {
        name: replace(host, endpoint=None, endpoint_error="etcdserver: permission denied")
        for name, host in state.hosts.items()
    }
    messages: list[str] = []
    verify_members(
        replace(fake_session(), ui=UserInterface(tell=messages.append)),
        replace(state, hosts=denied),
        backup=None,
        command=(),
    )
    assert messages == ["the members' data was not compared: etcd auth denies access to it"]


def test_backup_from_a_newer_minor_version_is_refused(tmp_path: Path) -> None:
    """An older minor version may accept such a backup silently, as 3.5 does."""
    cluster = desired_cluster(tmp_path).cluster
    for version in ("3.5.33", "3.6.0", "3.6.15"):
        refuse_newer(cluster, replace(BACKUP, manifest=replace(manifest(), version=version)))
    refuse_newer(cluster, BACKUP)
    # A member of 3.7 has saved this backup, but the data still has the format of 3.6.
    during_upgrade = replace(BACKUP, manifest=replace(manifest(), version="3.7.0"), minor=6)
    refuse_newer(cluster, during_upgrade)
    with pytest.raises(UsageError, match=r"saved by etcd 3\.7\.0, but the inventory asks for 3\.6\.14"):
        refuse_newer(cluster, replace(BACKUP, manifest=replace(manifest(), version="3.7.0")))


def test_snapshot_that_lists_only_unknown_members_is_refused(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    deployment = new_deployment(tmp_path)
    strangers = {"a": "https://10.9.0.1:2380", "b": "https://10.9.0.2:2380"}
    # Stop the task at its first look at the hosts, which comes after the check of the backup.
    monkeypatch.setattr(apply, "observe", lambda *args: pytest.fail("it goes on to the hosts"))
    with pytest.raises(Refused, match="is a backup of another cluster") as caught:
        restore(deployment.session(), unattended_consent([]), replace(BACKUP, members=strangers), tmp_path)
    assert caught.value.hosts == strangers
    assert "Add `--foreign`" in caught.value.hint

    # With `--foreign`, the task gets as far as observing the hosts.
    with pytest.raises(pytest.fail.Exception, match="it goes on"):
        restore(
            deployment.session(),
            unattended_consent([]),
            replace(BACKUP, members=strangers, foreign=True),
            tmp_path,
        )

    # One known name or one known address is enough, and a snapshot without members is not refused.
    for members in (
        {**strangers, "n2": "https://10.9.0.3:2380"},
        {**strangers, "c": "http://10.9.0.3:2380,http://10.0.0.2:12380"},
        {},
    ):
        refuse_other_cluster(desired_cluster(tmp_path).cluster, replace(BACKUP, members=members))


def test_plan_says_when_the_backup_is_of_another_cluster(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    state = observe_for_restore(desired, world_with_backup(desired))

    def notes(source: FetchedBackup) -> str:
        return "\n".join(plan_restore(desired, state, source).note_texts)

    lines = notes(replace(BACKUP, manifest=manifest(cluster="other")))
    assert "demo.db is a backup of another cluster, other: demo gets its data" in lines
    assert "was saved before a restore" not in lines
    assert "another cluster" not in notes(replace(BACKUP, manifest=manifest()))
    # Without a manifest, the snapshot's members decide. One known name is enough.
    strangers = {"a": "https://10.9.0.1:2380"}
    assert "this is a backup of another cluster, and demo gets its data" in notes(
        replace(BACKUP, members=strangers)
    )
    assert "another cluster" not in notes(
        replace(BACKUP, members={**strangers, "n1": "https://10.9.0.2:2380"})
    )


def test_data_comparison_is_skipped_if_the_revision_was_compacted(tmp_path: Path) -> None:
    state = restored_world(desired_cluster(tmp_path)).observe()
    gone = command_result(stderr="Error: etcdserver: mvcc: required revision has been compacted", exit=1)
    hosts = [CannedHost(name, {"count the keys": gone}) for name in state.hosts]
    messages: list[str] = []
    verify_members(
        replace(fake_session(*hosts), ui=UserInterface(tell=messages.append)), state, backup=None, command=()
    )
    assert messages == ["the members' data was not compared: revision 1 is already compacted"]

    # Any other error fails the task.
    for host in hosts:
        host.answers = {"count the keys": command_result(stderr="context deadline exceeded", exit=1)}
    with pytest.raises(Failed, match="count the keys"):
        verify_members(fake_session(*hosts), state, backup=None, command=())


def test_plan_warns_when_the_backups_origin_is_not_verified(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    state = world_with_backup(desired).observe()
    warning = "the origin of demo.db is not verified (it is not signed)"
    for doubt, times in (("it is not signed", 1), ("", 0)):
        source = replace(BACKUP, manifest=manifest(), doubt=doubt)
        notes = plan_restore(desired, state, source).note_texts
        assert sum(warning in note for note in notes) == times
        assert " ".join(backup_checks.dangers(desired.cluster, source)).count(warning) == times

    # A malformed peer URL in such a backup counts as unknown, and causes no crash.
    with pytest.raises(Refused, match="is a backup of another cluster"):
        refuse_other_cluster(desired.cluster, replace(BACKUP, members={"x": "https://[:::]:2380"}))


@pytest.mark.parametrize("minors_ahead", [0, 1])
def test_plan_warns_of_a_newer_snapshot_without_a_manifest(tmp_path, minors_ahead):
    desired = desired_cluster(tmp_path)
    source = replace(BACKUP, manifest=None, minor=desired.cluster.version.minor + minors_ahead)
    notes = plan_restore(desired, world_with_backup(desired).observe(), source).note_texts
    assert sum("was written by etcd" in note for note in notes) == minors_ahead
