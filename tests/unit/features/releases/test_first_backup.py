"""A change of version begins with an ordinary backup, and stores the keys of the v2 API beside it."""

import json
from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pyrage
import pytest

from etcdctl_remote.desired.inventory.model import Version
from etcdctl_remote.errors import Failed, Refused
from etcdctl_remote.features.backups import first_backup
from etcdctl_remote.features.backups.locations.folder import Folder
from etcdctl_remote.features.backups.save import BackupRequest
from etcdctl_remote.features.backups.stored.listing import read_listing
from etcdctl_remote.features.releases.v2_keys_file import V2KeysFile
from etcdctl_remote.observed.data.v2_store import V2Key
from tests.simulation.deployment import Deployment
from tests.simulation.releases import fake_backup, reload_inventory

from .upgrades import NEW, assert_runs_release, downgrade, kill_after_step, upgrade

V2_KEY = V2Key("/app", "v2-value", 7, None)


def configure_backups(deployment, **settings):
    with deployment.cluster.source.open("a") as inventory:
        inventory.write(f"backup: {json.dumps(settings)}\n")
    return reload_inventory(deployment)


def default_location(deployment):
    return Folder(deployment.cluster.source.with_name("backups"))


def install_by_hand(deployment: Deployment, node: str, version: str) -> None:
    """Put another release on a node, as an operator would by hand."""
    for machine in deployment.world.machines.values():
        machine.releases.add(version)
    deployment.world.releases.runs[node] = Version.parse(version)
    link = deployment.world.machines[node].paths["/usr/local/bin/etcd"]
    deployment.world.machines[node].paths["/usr/local/bin/etcd"] = replace(
        link, target=f"/opt/etcd/v{version}/etcd"
    )


def test_a_member_that_was_patched_by_hand_is_no_half_done_change(deploy_release, tmp_path):
    deployment = deploy_release("3.5.16")
    fake_backup(deployment.session(), [default_location(deployment)], tmp_path, BackupRequest())  # as cron's
    install_by_hand(deployment, "n2", "3.5.17")
    upgrade(deployment, Version(3, 5, 37))
    assert len(deployment.world.releases.backups) == 2


def test_a_paused_upgrade_takes_no_second_backup_unless_the_first_is_old(deploy_release, monkeypatch):
    deployment = deploy_release("3.5.37")
    upgrade(deployment, NEW, pause=True)
    plan = upgrade(deployment, NEW, pause=True)
    (name,) = deployment.world.releases.backups
    assert f"the change of version has begun, and {name} is its backup" in plan.note_texts

    monkeypatch.setattr(first_backup, "RECENT", timedelta(0))
    upgrade(deployment, NEW)
    assert len(deployment.world.releases.backups) == 2


def test_a_killed_downgrade_takes_no_second_backup_without_the_journal(deploy_release):
    deployment = deploy_release("3.7.5")
    kill_after_step(deployment, "n2", lambda: downgrade(deployment, "3.6"))
    deployment.cluster.source.with_suffix(".journal.jsonl").unlink(missing_ok=True)
    downgrade(deployment, "3.6")
    assert len(deployment.world.releases.backups) == 1


@pytest.mark.parametrize("pki", [b"", b"the store"])
def test_the_backup_has_the_certificates_if_the_last_one_has(deploy_release, tmp_path, pki):
    recipient = str(pyrage.x25519.Identity.generate().to_public())
    deployment = configure_backups(deploy_release("3.5.37"), encrypt=[recipient])
    fake_backup(deployment.session(), [default_location(deployment)], tmp_path, BackupRequest(pki=pki))
    upgrade(deployment, NEW)
    manifests = read_listing(default_location(deployment), "demo").manifests
    assert [bool(manifest.pki) for manifest in manifests] == [bool(pki)] * 2


def test_one_location_is_enough(deploy_release):
    deployment = configure_backups(deploy_release("3.5.37"), to=["unmounted/backups", "backups"])
    plan = upgrade(deployment, NEW)
    assert any("is left out" in note and "unmounted" in note for note in plan.note_texts)
    assert len(read_listing(default_location(deployment), "demo").manifests) == 1
    assert_runs_release(deployment, NEW)


def test_the_plan_has_a_danger_if_no_location_answers(deploy_release):
    deployment = configure_backups(deploy_release("3.5.37"), to=["unmounted/backups"])
    assert [danger.code for danger in upgrade(deployment, NEW, dry_run=True).dangers] == ["no-backup"]
    with pytest.raises(Refused, match="--allow no-backup"):
        upgrade(deployment, NEW)
    assert deployment.world.done == []
    upgrade(deployment, NEW, allow="no-backup")
    assert_runs_release(deployment, NEW)
    with pytest.raises(Refused, match="--allow no-backup"):
        downgrade(deployment, "3.5")


def test_a_location_that_answers_but_takes_nothing_stops_the_run_before_any_step(deploy_release, monkeypatch):
    def refuse(*arguments):
        raise Failed("the disk is full")

    deployment = deploy_release("3.5.37")
    monkeypatch.setattr(Folder, "take_over", refuse)
    with pytest.raises(Refused, match=r"(?s)the disk is full.*--allow no-backup"):
        upgrade(deployment, NEW)
    assert [step for _, step in deployment.world.done] == ["take a backup"]
    upgrade(deployment, NEW, allow="no-backup")
    assert_runs_release(deployment, NEW)


def test_v2_keys_are_encrypted_like_a_backup_and_are_no_backup_to_prune(deploy_release, tmp_path):
    identity = pyrage.x25519.Identity.generate()
    deployment = configure_backups(deploy_release("3.5.37"), encrypt=[str(identity.to_public())])
    location = default_location(deployment)
    file = V2KeysFile(
        deployment.session(), [Folder(tmp_path / "unmounted/backups"), location], datetime.now(UTC)
    )
    file.save([V2_KEY])
    (saved,) = json.loads(pyrage.decrypt((location.path / file.name).read_bytes(), [identity]))
    assert (saved["key"], saved["value"]) == ("/app", "v2-value")
    assert replace(file, stores=[location]).list_earlier() == [file.name]
    assert read_listing(location, "demo").manifest_files == {}


def test_v2_keys_that_no_location_takes_are_a_failure(deploy_release, tmp_path):
    unmounted = Folder(tmp_path / "unmounted/backups")
    file = V2KeysFile(deploy_release("3.5.37").session(), [unmounted], datetime.now(UTC))
    with pytest.raises(Failed, match="no key was removed"):
        file.save([V2_KEY])
