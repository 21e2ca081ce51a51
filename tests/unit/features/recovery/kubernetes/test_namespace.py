"""`restore --namespace` on the simulated cluster: what it writes, and what its plan says.

`kube` is a simulated Kubernetes on a simulated etcd. `kube.start` writes objects and returns a backup, and `kube.restore`
restores the namespace `shop`, which is also the default namespace of a `Stored` object. `BASE` is that namespace with its
default ServiceAccount and ConfigMap, and `OUTSIDE` has objects that are not in it. `back_up_and_delete` backs up both
with further objects, and then deletes `shop`.

`WEB` is a Deployment that owns the ReplicaSet `WEB_1`. `WIDGET` is a custom resource that owns the ConfigMap `PART`.
`SECRET` is encrypted with key1; so is `OTHER_SECRET`, in the namespace `bank`, which shows that key1 is still in use.
`losses` lists a plan's warnings. `kube.waits` has the seconds of each wait after the writes. A plan without steps is
false.
"""

from contextlib import suppress

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from etcdctl_remote.console.run.plans import losses
from etcdctl_remote.errors import Failed, Refused
from etcdctl_remote.features.recovery import key_source
from tests.simulation.cluster import Crash
from tests.simulation.kube_values import Stored, claim_and_volume
from tests.simulation.parts.kubernetes import KubeEtcd
from tests.unit.features.recovery.kubernetes.namespaces import BASE, OUTSIDE, generated_objects
from tests.unit.features.recovery.kubernetes.shop import (
    OTHER_SECRET,
    WEB,
    WEB_1,
    WIDGET,
    back_up_and_delete,
    last_line,
    written_keys,
)


@settings(suppress_health_check=[HealthCheck.function_scoped_fixture, HealthCheck.too_slow])
@given(generated_objects(encrypted=st.just("")), st.none() | st.integers(0, 6))
def test_every_object_is_restored_with_one_write_even_after_a_kill_at_any_transaction(
    kube, objects, transactions_until_kill
):
    kube.etcd = KubeEtcd()  # Hypothesis reuses the fixture, so begin empty
    backup = kube.start(*OUTSIDE, *objects)
    before = kube.etcd.objects
    kube.delete_namespace()
    kube.etcd.transactions_until_kill = transactions_until_kill
    with suppress(Crash):
        kube.restore(backup)
    kube.etcd.transactions_until_kill = None
    kube.restore(backup)
    assert kube.etcd.objects == before
    assert sorted(written_keys(kube)) == sorted(each.key for each in objects)
    assert not kube.restore(backup)


@settings(suppress_health_check=[HealthCheck.function_scoped_fixture, HealthCheck.too_slow])
@given(generated_objects(encrypted=st.sampled_from(["", "key1"])))
def test_with_encrypted_values_the_task_succeeds_exactly_if_all_is_back(kube, objects):
    kube.etcd = KubeEtcd()  # Hypothesis reuses the fixture, so begin empty
    backup = kube.start(*OUTSIDE, OTHER_SECRET, *objects)
    before = kube.etcd.objects
    kube.delete_namespace()
    message = ""
    try:
        kube.restore(backup, confirm="demo", allow="unknown-encryption-key")
    except Failed as failure:
        message = failure.message
    lost = [each for key, each in before.items() if kube.etcd.objects.get(key) != each]
    assert bool(message) == bool(lost)
    assert all(f"{each.kind}/{each.name}" in message for each in lost)
    written = written_keys(kube)
    assert max(written.count(key) for key in written) <= 2  # no key is written thrice


def test_the_plan_counts_by_kind_and_warns_of_role_bindings_and_unfinished_jobs(kube):
    completed = {"status": {"conditions": [{"type": "Complete", "status": "True"}]}}
    backup = back_up_and_delete(
        kube,
        *(WEB, WEB_1, Stored("Pod", "web-1-a", owners=(WEB_1,)), Stored("Pod", "by-hand")),
        *(Stored("Lease", "leader"), Stored("ConfigMap", "going", deleting=True)),
        *(Stored("Job", "migrate"), Stored("Job", "seed", body=completed), Stored("RoleBinding", "admins")),
    )
    plan = kube.restore(backup, dry_run=True)
    # The nine are `BASE` and six of the above. The owned Pod, the Lease and the object in deletion are left out.
    assert plan.title == f"restore 9 objects of shop from {backup.name}"
    assert plan.note_texts[:2] == (
        f"shop in {backup.name}: 1 ConfigMap, 1 Deployment, 2 Jobs, 1 Namespace, 1 Pod, 1 ReplicaSet, 1 RoleBinding, "
        "1 ServiceAccount",
        "left to the controllers: 1 ConfigMap, 1 Lease, 1 Pod",
    )
    bindings, job = losses(plan)
    assert bindings.endswith(": RoleBinding/admins")
    assert job == "the Job migrate was unfinished, and will run again"
    assert written_keys(kube) == []
    assert kube.waits == []
    assert plan.dangers == ()
    assert not plan.incomplete


def test_a_second_run_says_that_it_counts_only_a_part(kube):
    backup = back_up_and_delete(kube, WEB)
    assert last_line(kube.restore(backup)).startswith("they are back, and were still there 30 s later")
    kube.etcd.delete(WEB)
    assert kube.restore(backup).note_texts[0] == f"1 of the 4 objects of shop in {backup.name}: 1 Deployment"


def test_another_programs_key_is_left_out_and_named(kube):
    key = b"/registry/other-program/shop/lock"
    kube.etcd.commit({key: b"1"})
    backup = back_up_and_delete(kube)
    kube.etcd.commit({key: None})  # deletes it
    assert kube.restore(backup).note_texts[-1].endswith(f"are left out: {key.decode()}")
    assert set(written_keys(kube)) == {each.key for each in BASE}


def test_a_namespace_that_is_too_large_is_refused_with_advice_to_restore_by_prefix(kube, monkeypatch):
    backup = back_up_and_delete(kube)
    monkeypatch.setattr(key_source, "MAX_MEMORY_BYTES", 1)
    with pytest.raises(Refused) as refusal:
        kube.restore(backup)
    assert "`--prefix /registry/secrets/shop/`" in refusal.value.hint


def test_nothing_outside_the_namespace_is_written(kube):
    # The claim is named data, and its volume disk-data. Volumes belong to no namespace.
    claim, volume = claim_and_volume("data")
    outside = (volume, Stored("ClusterRoleBinding", "shop"), Stored("ConfigMap", "shop", namespace="bank"))
    backup = back_up_and_delete(kube, claim, *outside)
    kube.etcd.delete(*outside)
    plan = kube.restore(backup)
    assert set(written_keys(kube)) == {each.key for each in (*BASE, claim)}
    assert losses(plan) == [
        "the PersistentVolumeClaim data will be Lost: its volume disk-data is gone. If the disk still exists, bring "
        "the volume back afterwards: `restore --key /registry/persistentvolumes/disk-data`"
    ]


def test_a_claim_is_warned_of_only_if_its_volume_cannot_be_bound(kube):
    claim, volume = claim_and_volume("data")
    backup = back_up_and_delete(kube, claim, volume)
    assert losses(kube.restore(backup, dry_run=True)) == []
    kube.etcd.put(*claim_and_volume("data", namespace="bank"))  # takes the same volume
    (warning,) = losses(kube.restore(backup, dry_run=True))
    assert warning.endswith("its volume disk-data belongs to another claim")


def test_openshifts_two_roots_are_one_cluster(kube):
    objects = [each.but(root="/kubernetes.io") for each in (*OUTSIDE, *BASE, WIDGET)]
    backup = kube.start(*objects, Stored("Route", "web", root="/openshift.io"))
    before = kube.etcd.objects
    kube.delete_namespace()
    kube.restore(backup)
    assert kube.etcd.objects == before
