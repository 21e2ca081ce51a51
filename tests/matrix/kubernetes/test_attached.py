"""A namespace with encrypted Secrets comes back beside a real control plane, on another tool's etcd.

A `Shop` is one namespace of the control plane. `run` runs a task, and asserts its exit code, by default 0.
"""

from dataclasses import replace

import pytest

from tests import exit_codes
from tests.cluster import adopting, attached
from tests.cluster.attached import run
from tests.cluster.control_plane import ControlPlane
from tests.cluster.installers import INSTALLERS, installed_cluster
from tests.cluster.shop import Restored, Shop, await_collector, define
from tests.reporting import SUMMARY_LINE

pytestmark = [pytest.mark.cluster, pytest.mark.alone]

RESTORE = "restore --from latest --namespace"


@pytest.fixture
def lab(lab_factory, tmp_path):
    lab = lab_factory(nodes=1)
    with installed_cluster(lab, replace(INSTALLERS["kubespray"], nodes=1), tmp_path):
        adopting.attach(lab)
        yield lab


def test_encrypted_secrets_come_back_and_a_retired_key_is_a_danger(lab, tmp_path, record_property):
    files = {"cafile": "ca.crt", "certfile": "client.pem", "keyfile": "client.pem"}
    flags = [f"--etcd-{flag}={tmp_path / name}" for flag, name in files.items()]
    plane = ControlPlane(tmp_path / "plane", [f"--etcd-servers=https://{lab.nodes[0].address}:2379", *flags])
    # The API server encrypts Secrets with a key named "old". The second one below has only the key "new".
    with plane.running(plane.encrypting("old")):
        # `fill` needs this custom resource. It creates more than 600 objects, among them 301 Secrets.
        define(plane, "Widget")
        Shop(plane, "default").add("secrets", "other")
        Shop(plane, "cafe").create().add("secrets", "recipe")
        await_collector(plane, "widgets")
        shop = Shop(plane, "shop").create().fill()
        shop.add("secrets", "retired")
        run(lab, "backup")
        # The other tool's files and processes, which the restore must leave alone.
        untouched = attached.owners_files(lab), attached.processes(lab)

        # The task chooses the source. Only the history has the last Secret, and the backup still has the retired one.
        shop.add("secrets", "late")
        plane.ask("DELETE", shop.path("secrets", "retired"))
        before = shop.identities()
        shop.delete()
        run(lab, "restore --namespace shop -y", exit_codes.REFUSED)  # the two deletions may be one mistake
        done = run(lab, f"restore --namespace shop --confirm {lab.name} --allow several-deletions")
        assert not plane.exists(shop.path("secrets", "retired"))
        restored = Restored(shop, before, done.err)
        assert (attached.owners_files(lab), attached.processes(lab)) == untouched
        # Wait 90 s, and assert that the controllers have kept the restored objects.
        record_property(SUMMARY_LINE, restored.assert_stays())

        # Delete all Secrets with the old key, so that it can be retired.
        Shop(plane, "cafe").delete()
        for path in (shop.path("secrets"), Shop(plane, "default").path("secrets")):
            plane.ask("DELETE", path)
    with plane.running(plane.encrypting("new")):
        Shop(plane, "default").add("secrets", "other")
        # The backup's Secret in `cafe` is encrypted with the retired key, so `--confirm` is not enough.
        refused = run(lab, f"{RESTORE} cafe --confirm {lab.name} -o json", exit_codes.REFUSED)
        assert refused.json()["error_code"] == "unknown-encryption-key"
        assert "aesgcm:v1:old" in refused.json()["error"]
        assert not plane.exists(Shop(plane, "cafe").path())
