"""An upgrade to 3.6 clears what the v2 API has left, also after that API was turned off.

If the keys were deleted, the members still have v2 data, but there is nothing to save. If they were left, the task saves
them to an encrypted file first. That run is killed after the step that saves them, and the next run finishes.
"""

import json

import pyrage
import pytest

from etcdctl_remote.features.lab.hosts import execute
from tests.cluster import drive, invariants, secrets
from tests.cluster.killing import KILLED, PROGRAM_KILLED_AT

pytestmark = pytest.mark.cluster

UPGRADE = ("upgrade", "--to", "3.6.18", "--allow", "v2-keys")
# Runs etcdctl with the v2 API and the script's arguments.
ETCDCTL_V2 = """cd /etc/etcd/pki/current; ETCDCTL_API=2 /usr/local/bin/etcdctl --endpoints=https://127.0.0.1:2379 \
--ca-file=ca.crt --cert-file=etcdctl.crt --key-file=etcdctl.key "$@" """


@pytest.mark.timeout(900)
@pytest.mark.parametrize("deleted", [True, False], ids=["deleted", "left"])
def test_upgrade_to_3_6_clears_the_v2_data(lab_factory, deleted):
    lab = lab_factory(version="3.5.37")
    keys = {"/app/a b?": secrets.STORED_VALUE, "/app/_hidden": "2"}
    identity = pyrage.x25519.Identity.generate()
    drive.edit(lab, settings="{enable-v2: true}", backup=f"{{encrypt: [{identity.to_public()}]}}")
    drive.deploy(lab)
    for key, value in keys.items():
        execute(lab.nodes[0], ETCDCTL_V2, "set", key, value)
    if deleted:
        execute(lab.nodes[0], ETCDCTL_V2, "rm", "-r", "/app")
    drive.edit(lab, settings="{enable-v2: false}")
    drive.deploy(lab)

    if not deleted:
        kill_point = ("all", "save * v2 API*", "after")
        killed = drive.run(lab, *kill_point, *UPGRADE, "--confirm", lab.name, program=PROGRAM_KILLED_AT)
        assert killed.code == KILLED, killed
        assert "`upgrade --to 3.6.18" in drive.run(lab, "status").out

    done = drive.must(lab, *UPGRADE, "--confirm", lab.name)
    if deleted:
        assert list(lab.state.glob("backups/*v2-keys*")) == []
    else:
        (saved,) = lab.state.glob("backups/*.v2-keys.json.age")
        assert saved.name in done.err  # the second run says where the keys are
        entries = json.loads(pyrage.decrypt(saved.read_bytes(), [identity]))
        assert {entry["key"]: entry["value"] for entry in entries} == {
            "/app": None,  # a directory has no value
            **keys,
        }
    assert set(invariants.running_releases(lab).values()) == {"3.6.18"}
    drive.assert_converged(lab)
