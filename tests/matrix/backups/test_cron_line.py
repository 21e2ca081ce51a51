"""The one line of production.md, on nodes. `tests/unit/features/maintain/` lets months pass."""

from contextlib import closing, contextmanager

import pytest

from etcdctl_remote.desired.inventory import reader
from etcdctl_remote.remote.fleet import Fleet
from etcdctl_remote.remote.lock import hold
from tests import exit_codes
from tests.cluster import adopting, drive, folders, saved_cluster
from tests.cluster.aged_certificates import age_certificates
from tests.cluster.installers import INSTALLERS, installed_cluster

pytestmark = pytest.mark.cluster

KEEP_ONE = "keep: {last: 1, daily: 0, weekly: 0, monthly: 0}"


def run_silently(lab, *flags):
    done = drive.must(lab, "maintain", "-y", *flags)
    assert done.out + done.err == ""


def finding_codes(lab):
    done = drive.ends(lab, exit_codes.FAILED, "maintain", "-y")
    return [finding["code"] for finding in done.json()["findings"]]


def backup_files(lab, pattern="*.json"):
    return sorted(path.name for path in lab.state.glob(f"backups/{pattern}"))


@contextmanager
def locked_by_another_run(lab):
    fleet, _ = Fleet.connect(reader.load(lab.inventory), read_only=False)
    with closing(fleet), hold(fleet, "ann", "upgrade"):
        yield


@pytest.mark.preinstalled
def test_it_backs_up_prunes_and_renews_in_silence_and_names_a_dead_member(lab3, tmp_path):
    saved_cluster.restore(lab3)
    recipient = folders.new_identity(tmp_path)
    drive.edit(lab3, backup=f"{{encrypt: [{recipient}], with_pki: true, {KEEP_ONE}}}")
    pids = drive.pids(lab3)
    metrics = tmp_path / "etcd.prom"
    run_silently(lab3, "--metrics", str(metrics))
    (first,) = backup_files(lab3)
    assert len(backup_files(lab3, "*.pki.age")) == 1
    for name in ("backup_newest_drilled_timestamp_seconds", "certificate_not_after_timestamp_seconds"):
        assert f"\netcdctl_remote_{name}{{" in metrics.read_text()
    assert drive.document(lab3, "status")["backup_age_seconds"] < 600

    run_silently(lab3)
    assert backup_files(lab3) == [first], "none is due"
    drive.must(lab3, "backup")
    age_certificates(lab3)
    certificates = drive.certificates(lab3)
    outdated = folders.copy(lab3, tmp_path / "outdated")
    with locked_by_another_run(lab3):
        run_silently(lab3)
    (kept,) = backup_files(lab3)
    assert kept > first
    assert drive.certificates(lab3) == certificates

    run_silently(lab3)
    renewed = drive.certificates(lab3)
    assert set(renewed.values()).isdisjoint(certificates.values())
    assert drive.pids(lab3) == pids
    assert "store-outdated" in finding_codes(outdated)
    assert drive.certificates(lab3) == renewed

    drive.stop_members(lab3.nodes[2])
    done = drive.run(lab3, "maintain", "-y")
    assert done.code == exit_codes.FAILED
    assert "n3" in done.out
    assert "`start`" in done.out, done


@pytest.mark.preinstalled
def test_a_fresh_checkout_saves_the_data_and_misses_the_store_only_with_pki(lab3, tmp_path):
    saved_cluster.restore(lab3)
    checkout = folders.copy(lab3, tmp_path / "checkout", "certs", "backups", "*.jsonl")
    run_silently(checkout)
    assert len(backup_files(checkout)) == 1

    with_pki = folders.copy(lab3, tmp_path / "with-pki", "certs", "backups", "*.jsonl")
    drive.edit(with_pki, backup=f"{{encrypt: [{folders.new_identity(tmp_path)}], with_pki: true}}")
    assert finding_codes(with_pki) == ["store-missing"]
    assert len(backup_files(with_pki, "*.db.age")) == 1


def test_an_attached_cluster_gets_backups_and_metrics_and_its_hosts_stay_as_they_are(lab_factory, tmp_path):
    lab = lab_factory(nodes=1)
    with installed_cluster(lab, INSTALLERS["kubespray"], tmp_path):
        adopting.attach(lab)
        before = adopting.files(lab)
        metrics = tmp_path / "etcd.prom"
        run_silently(lab, "--metrics", str(metrics))
        assert len(backup_files(lab)) == 1
        assert "\netcdctl_remote_certificate_not_after_timestamp_seconds{" in metrics.read_text()
        assert adopting.files(lab) == before
