"""What is refused for an attached cluster, which is one that another tool manages.

The tests cover, in this order: mistakes in the inventory, tasks that are not allowed, a defragmentation that would
outlast kubelet's patience, and a member's key that is also a CA's.
"""

import base64
from dataclasses import replace
from datetime import UTC, datetime
from urllib.parse import urlsplit

import pytest
from invoke.context import Context
from invoke.exceptions import Exit

from etcdctl_remote.desired.inventory import reader
from etcdctl_remote.desired.inventory.model import AttachSpec
from etcdctl_remote.engine.installation.discovery.found import FoundEtcd
from etcdctl_remote.engine.session.task_policy import TaskPolicy
from etcdctl_remote.engine.session.user_interface import UserInterface
from etcdctl_remote.errors import BadInventory, Refused
from etcdctl_remote.features.attach.installation.access import borrow
from etcdctl_remote.features.attach.installation.locate import Located
from etcdctl_remote.features.upkeep.defrag_steps import refuse_beyond_probe
from etcdctl_remote.features.upkeep.steps.upkeep import Defragment
from etcdctl_remote.observed.host.unit_state import UnitConfig
from etcdctl_remote.observed.state import ClusterState, HostState
from etcdctl_remote.pki.authority import Authority
from etcdctl_remote.remote.fleet import Fleet
from etcdctl_remote.remote.runners import KUBEADM_MANIFEST, StaticPod, Unit
from etcdctl_remote.tasks.collection import all_tasks
from etcdctl_remote.tasks.runner import open_session
from tests import exit_codes
from tests.simulation.fake_hosts import command_result

PLAIN = 'cluster: k8s\nversion: "3.6.18"\nnodes: {n1: 127.0.0.1}\n'
ATTACHED = 'managed: false\ncluster_id: "1f"\n'


@pytest.mark.parametrize(
    ("lines", "error"),
    [
        ("managed: false", "needs `cluster_id`"),
        ('cluster_id: "1f"', "needs `managed: false`"),
        ("managed: false\ncluster_id: prod", "is not a cluster ID"),
        (ATTACHED + "auth: true", "`auth` has no effect"),
        (ATTACHED + "attach: {cert: /etc/a.crt}", "only one of `cert` and `key`"),
        (ATTACHED + "attach: {endpoint: localhost}", "is not an endpoint"),
    ],
)
def test_mistakes_in_the_inventory_are_named(tmp_path, lines, error):
    with pytest.raises(BadInventory, match=error):
        reader.parse(PLAIN + lines, tmp_path / "k8s.yaml")


def test_adopt_does_not_drop_a_ca_key_in_silence(tmp_path, monkeypatch):
    """On an attached cluster's inventory, its first run only looks."""
    monkeypatch.delattr(Fleet, "connect")
    path = tmp_path / "k8s.yaml"
    path.write_text(PLAIN + ATTACHED)
    with pytest.raises(Exit) as end:
        all_tasks()["adopt"](Context(), inventory=str(path), import_="ca.crt,ca.key")
    assert (end.value.code, path.read_text()) == (exit_codes.USAGE, PLAIN + ATTACHED)


def test_other_tasks_neither_connect_nor_write_a_file(tmp_path, monkeypatch):
    monkeypatch.delattr(Fleet, "connect")  # any attempt to connect would now raise an error
    path = tmp_path / "k8s.yaml"
    path.write_text(PLAIN + ATTACHED)
    for opening in (
        open_session.open_session(path, TaskPolicy("destroy")),
        open_session.open_offline(path, "certs.init", {}, UserInterface()),
    ):
        with pytest.raises(Refused, match="another tool manages"), opening:
            pass
    assert list(tmp_path.iterdir()) == [path]


def test_a_defragmentation_must_end_before_kubelet_gives_up():
    # kubelet kills a member that fails its probe for 70 s; `stall` is the defragmentation's time in seconds.
    config = UnitConfig(
        data="", wal="", config="", etcdctl="", endpoint="", runner=StaticPod(KUBEADM_MANIFEST, patience=70)
    )
    state = ClusterState({"n1": HostState("n1", installed=config)})
    step = Defragment("n1", client=(), data="", size=1, used=1, stall=70)

    refuse_beyond_probe([step], state)
    with pytest.raises(Refused, match="kubelet kills"):
        refuse_beyond_probe([replace(step, stall=71)], state)


def test_the_key_of_a_member_whose_certificate_is_a_ca_is_not_read():
    """`borrow` would use a member's own certificate and key to connect. It must not fetch a key that can sign others."""
    ca = Authority.create("ca", "ecdsa-p256", 1, datetime.now(UTC))
    asked_for = []

    class Host:
        def run(self, command):
            _, _, part, *files = command.args  # `part` is what the script is asked to read from the files
            asked_for.append(part)
            return command_result(f"{base64.b64encode(ca.certificate).decode()}\n" * len(files))

    flags = {"data-dir": "/d", "cert-file": "/ca.crt", "key-file": "/ca.key", "trusted-ca-file": "/ca.crt"}
    member = Located(FoundEtcd(Unit("etcd.service"), flags), urlsplit("https://127.0.0.1:2379"))
    assert "no valid client certificate" in borrow(Host(), member, AttachSpec()).why_cannot_connect
    assert asked_for == ["certificates"]
