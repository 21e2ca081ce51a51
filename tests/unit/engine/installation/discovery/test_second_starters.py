"""A second manifest or unit that also wants to run the member forbids its restart. `overrides` lists what does."""

import pytest
import yaml

from etcdctl_remote.features.attach.installation.next_start import overrides
from etcdctl_remote.remote.runners import KUBEADM_MANIFEST

from .scans import ETCD_PID, candidates, find, process, section, unit

BACKUP = f"{KUBEADM_MANIFEST}.backup"
COMMAND = ("etcd", "--data-dir=/srv/etcd")


def manifest(*flags, name="etcd"):
    container = {"name": "etcd", "image": "etcd:3.6", "command": [*COMMAND, *flags]}
    return yaml.safe_dump({"metadata": {"name": name}, "spec": {"containers": [container]}})


def pod_beside(other_manifest, *flags):
    """Return the pod whose manifest has these flags, while its process has none."""
    output = process(*COMMAND) + section(f"pod {KUBEADM_MANIFEST}", {"manifest": manifest(*flags)})
    (etcd,) = candidates(output + section("manifest 1", {"path": BACKUP, "manifest": other_manifest}))
    return etcd


def test_a_backup_that_kubelet_runs_gives_the_members_settings():
    etcd = pod_beside(manifest(), "--max-wals=9")
    assert (etcd.pid, "max-wals" in etcd.flags, etcd.runner.key) == (ETCD_PID, False, KUBEADM_MANIFEST)
    (obstacle,) = overrides(etcd)
    assert obstacle.problem.startswith(f"kubelet runs the stray manifest {BACKUP}")
    assert "differ in --max-wals" in obstacle.problem
    assert "one host at a time" in str(obstacle.fix)


def test_an_equal_copy_is_only_moved_away():
    (obstacle,) = overrides(pod_beside(manifest()))
    assert str(obstacle.fix) == f"run `sudo mv -b {BACKUP} /root/` on that host"


@pytest.mark.parametrize("other", [manifest(name="etcd-events"), "name: etcd: {"])
def test_another_pod_or_a_file_that_kubelet_skips_is_harmless(other):
    assert list(overrides(pod_beside(other))) == []


@pytest.mark.parametrize(
    ("shown", "data", "is_rival"),
    [
        ("ActiveState=activating", "/srv/etcd", True),
        ("ActiveState=failed\nUnitFileState=enabled", "/srv/etcd", True),
        ("ActiveState=failed\nUnitFileState=disabled", "/srv/etcd", False),
        ("ActiveState=inactive", "/srv/etcd", False),
        ("ActiveState=activating", "/srv/other", False),
    ],
)
def test_a_unit_that_fails_on_the_data_of_the_running_etcd_is_named(shown, data, is_rival):
    running = process(*COMMAND) + unit(" ".join(COMMAND), pid=ETCD_PID)
    etcd = find(running + unit(f"etcd --data-dir={data}", name="etcd.service", shown=shown))
    symptom = (
        f"etcd.service fails beside process {ETCD_PID}, which store.service has started on the same data"
    )
    assert [obstacle.problem for obstacle in overrides(etcd)] == [symptom] * is_rival


@pytest.mark.parametrize(
    ("pid", "runner", "rivals"), [(0, "etcd.service", ()), (ETCD_PID, "store.service", ("etcd.service",))]
)
def test_the_inventorys_unit_counts_although_a_script_hides_its_settings(pid, runner, rivals):
    other = process(*COMMAND) + unit(" ".join(COMMAND), pid=pid)
    output = other + unit("/opt/start.sh", name="etcd.service", shown="ActiveState=activating")
    etcd = find(output, run_by="etcd.service", data_dir="/srv/etcd")
    assert (etcd.runner.key, etcd.rival_units) == (runner, rivals)
