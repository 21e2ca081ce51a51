"""`restore --prefix` writes all the chosen keys, and has the dangers of `--namespace`.

`kube` is a simulated Kubernetes on a simulated etcd. `kube.start` writes objects and returns a backup, and `kube.restore`
restores a prefix. A `Stored` object is by default in the namespace `shop`. `BASE` is that namespace with its default
ServiceAccount and ConfigMap, and `OUTSIDE` has objects that are not in it. `each.but(life="new")` is an object that was
created again, and so has another UID. `losses` lists a plan's warnings.
"""

from dataclasses import replace

import pytest

from etcdctl_remote.console.run.plans import losses
from etcdctl_remote.errors import Failed, Refused
from etcdctl_remote.features.recovery.kubernetes.effects import MAX_WARNINGS
from tests.simulation.kube_values import Stored, claim_and_volume, definition, service
from tests.unit.features.recovery.kubernetes.namespaces import (
    BASE,
    KUBE_SYSTEM,
    OUTSIDE,
    SHOP,
    after_the_plan,
)

WEB = Stored("StatefulSet", "web")


def test_a_whole_registry_comes_back_with_claims_before_their_volumes(kube):
    widget = Stored("Widget", "w")
    owned = (Stored("Pod", "web-0", owners=(WEB,)), Stored("ConfigMap", "a", owners=(widget,)))
    gone = (definition(), *BASE, WEB, widget, *owned, *claim_and_volume("data", owners=(WEB,)))
    backup = kube.start(*OUTSIDE, *gone)
    before = kube.etcd.objects
    kube.etcd.delete(*gone)
    plan = kube.restore(backup, b"/registry/")
    assert kube.etcd.objects == before
    assert kube.etcd.collected == []  # by the garbage collector
    assert kube.waits == [30]  # one wait of 30 s
    assert losses(plan) == []
    assert [str(step) for step in plan.steps] == [f"create {len(gone)} keys"]


def test_every_finding_is_shown_and_no_key_is_left_out(kube):
    # The backup has a claim without its volume, and a volume without its claim.
    claim, missing_volume = claim_and_volume("lost")
    missing_claim, volume = claim_and_volume("released")
    gone = [
        *(service("web", ip="10.96.0.9"), Stored("Widget", "w"), Stored("Secret", "db", encrypted="old")),
        *(Stored("ClusterRoleBinding", "root"), Stored("Job", "migrate"), claim, volume),
        *(Stored("ConfigMap", "a", owners=(WEB,)), Stored("ConfigMap", "b", namespace="nowhere")),
        Stored("Namespace", "going", deleting=True),
    ]
    kube.etcd.put(KUBE_SYSTEM, *BASE, *gone)
    backup = kube.backup()
    kube.etcd.delete(*gone, claim, missing_volume, missing_claim, volume)
    # Since then Kubernetes was installed anew, shop is being deleted, and another Service has taken the address.
    kube.etcd.put(
        KUBE_SYSTEM.but(life="new"), SHOP.but(deleting=True), service("new", ip="10.96.0.9", namespace="bank")
    )
    with pytest.raises(Refused, match="another Kubernetes cluster"):
        kube.restore(backup, b"/registry/", confirm="demo")
    plan = kube.restore(replace(backup, foreign=True), b"/registry/", dry_run=True)
    assert {each.key for each in plan.steps[0].keys} == {each.key for each in gone}
    codes = ["breaks-objects", "lets-in", "deletes-disk", "unknown-encryption-key", "foreign-backup"]
    assert [danger.code for danger in plan.dangers] == codes
    assert not plan.incomplete
    expected = [
        "the namespace shop is terminating",
        "the namespace nowhere does not exist",
        "they were being deleted: Namespace/going",
        "their owners are gone: ConfigMap/shop/a",
        "Widget/shop/w: the CustomResourceDefinition widgets.example.com is gone",
        "the Job shop/migrate was unfinished",
        "the PersistentVolumeClaim shop/lost will be Lost",
        "Service/shop/web: the Service bank/new has the address 10.96.0.9 now",
        "ClusterRoleBinding/root",
        "the PersistentVolume disk-released will have no claim",
        "the key aesgcm:v1:old",
        "another Kubernetes cluster",
    ]
    for words, line in zip(expected, losses(plan), strict=True):
        assert words in line


@pytest.mark.parametrize("wanted", ["shop", b"/registry/secrets/"])
def test_a_script_must_allow_secrets_that_the_api_server_may_not_decrypt(kube, wanted):
    secret = Stored("Secret", "db", encrypted="old")
    backup = kube.start(*OUTSIDE, *BASE, secret)
    kube.etcd.delete(secret)
    kube.etcd.put(Stored("Secret", "other", encrypted="new"))
    with pytest.raises(Refused, match="--allow unknown-encryption-key"):
        kube.restore(backup, wanted, confirm="demo")
    assert kube.etcd.transactions == []
    kube.restore(backup, wanted, confirm="demo", allow="unknown-encryption-key")
    assert secret.key in kube.contents()


@pytest.mark.parametrize("wanted", ["shop", b"/registry/"])
def test_a_binding_is_a_danger_unless_it_was_deleted_with_its_namespace(kube, wanted):
    binding = Stored("RoleBinding", "ann")
    backup = kube.start(*OUTSIDE, *BASE, binding)
    kube.etcd.delete(binding)
    assert [danger.code for danger in kube.restore(backup, wanted, dry_run=True).dangers] == ["lets-in"]
    kube.delete_namespace()
    assert kube.restore(backup, wanted, dry_run=True).dangers == ()


@pytest.mark.parametrize(("policy", "codes"), [("Delete", ["deletes-disk"]), ("Retain", [])])
def test_a_volume_without_its_claim_is_a_danger_unless_its_disk_is_retained(kube, policy, codes):
    claim, volume = claim_and_volume("data")
    volume = volume.but(body={"spec": {**volume.body["spec"], "persistentVolumeReclaimPolicy": policy}})
    backup = kube.start(*OUTSIDE, *BASE, claim, volume)
    kube.etcd.delete(claim, volume)
    plan = kube.restore(backup, b"/registry/persistentvolumes/", dry_run=True)
    assert [danger.code for danger in plan.dangers] == codes
    assert losses(plan)[0].startswith("the PersistentVolume disk-data will have no claim")


def test_keys_that_a_terminating_namespace_loses_again_fail_the_task(kube):
    backup = kube.start(*OUTSIDE, *BASE, WEB)
    kube.etcd.put(SHOP.but(deleting=True))
    kube.etcd.control()
    with pytest.raises(Failed, match="StatefulSet/shop/web"):
        kube.restore(backup, b"/registry/statefulsets/")


def test_a_pod_and_an_object_that_was_being_deleted_are_not_written_twice(kube):
    gone = (Stored("Pod", "web-0", owners=(WEB,)), Stored("ConfigMap", "going", owners=(WEB,), deleting=True))
    backup = kube.start(*OUTSIDE, *BASE, WEB, *gone)
    kube.etcd.delete(*gone)
    kube.meanwhile = [lambda: kube.etcd.delete(*gone)]  # during the task's wait after its writes
    with pytest.raises(Failed, match="These were deleted again: ConfigMap/shop/going\n"):
        kube.restore(backup, b"/registry/")
    assert kube.waits == [30]
    assert kube.warnings == [
        "these objects are gone again, but their controllers make new ones as needed: Pod/shop/web-0"
    ]


def test_the_pods_of_a_replica_set_that_was_made_anew_are_no_failure(kube):
    replicas = Stored("ReplicaSet", "web-1", owners=(WEB,))
    pod = Stored("Pod", "web-1-a", owners=(replicas,))
    backup = kube.start(*OUTSIDE, *BASE, WEB, replicas, pod)
    kube.etcd.delete(replicas, pod)
    # During the task's wait, the controller replaces the ReplicaSet.
    kube.meanwhile = [lambda: (kube.etcd.delete(replicas), kube.etcd.put(replicas.but(life="new")))]
    kube.restore(backup, b"/registry/")
    named_objects = [line.rpartition(": ")[2] for line in kube.warnings]  # each warning ends with its object
    assert named_objects == [
        "ReplicaSet/shop/web-1",
        "Pod/shop/web-1-a",
    ]


@pytest.mark.parametrize(
    "each",
    [
        pytest.param(Stored("Secret", "db", encrypted="key1"), id="Secret"),
        pytest.param(Stored("Pod", "a", owners=(WEB,)), id="Pod"),
    ],
)
def test_a_key_that_was_deleted_after_the_plan_is_neither_written_nor_excused(kube, each):
    backup = kube.start(*OUTSIDE, *BASE, WEB, each)
    kube.etcd.put(each.but(finalizers=("a",)))  # any change, so that the plan overwrites the key
    after_the_plan(kube, lambda: kube.etcd.delete(each))
    with pytest.raises(Failed, match=f"deleted by someone else, and not written: {each.kind}/shop/"):
        kube.restore(backup, b"/registry/", overwrite=True, confirm="demo")
    assert kube.etcd.transactions == []


@pytest.mark.parametrize("cause", ["owner", "namespace"])
def test_a_volume_whose_claim_will_be_deleted_again_is_warned_of(kube, cause):
    pair = claim_and_volume("data", owners=(WEB,))
    backup = kube.start(*OUTSIDE, *BASE, WEB, *pair)
    kube.etcd.delete(*pair)
    assert losses(kube.restore(backup, b"/registry/persistentvolume", dry_run=True)) == []
    if cause == "owner":
        kube.etcd.delete(WEB)
    else:
        kube.etcd.put(SHOP.but(deleting=True))
    warnings = losses(kube.restore(backup, b"/registry/persistentvolume", dry_run=True))
    assert any(line.startswith("the PersistentVolume disk-data will have no claim") for line in warnings)


def test_other_keys_need_no_wait(kube):
    kube.etcd.commit({b"/registry/other-program/a/b": b"1"})
    backup = kube.start(*OUTSIDE)
    kube.etcd.commit({b"/registry/other-program/a/b": None})  # deletes it
    plan = kube.restore(backup, b"/")
    assert kube.etcd.transactions == [[b"/registry/other-program/a/b"]]
    assert kube.waits == []
    assert len(plan.note_texts) == 1


def test_many_warnings_of_one_kind_are_counted_but_every_binding_is_named(kube):
    many = [Stored(kind, f"n{number}") for kind in ("Job", "RoleBinding") for number in range(150)]
    backup = kube.start(*BASE, *many)
    kube.etcd.delete(*many)
    *jobs, bindings = losses(kube.restore(backup, b"/registry/", dry_run=True))
    assert (bindings.count("RoleBinding/"), len(jobs)) == (150, MAX_WARNINGS)
    assert jobs[-1].endswith(f"(and {150 - MAX_WARNINGS} more of this kind)")


@pytest.mark.parametrize(
    ("former", "present"),
    [
        pytest.param(SHOP.but(deleting=True), SHOP.but(life="new"), id="it was being deleted"),
        pytest.param(Stored("Secret", "db", owners=(WEB,)), Stored("Secret", "db"), id="its owner is gone"),
    ],
)
def test_overwriting_an_object_with_one_that_kubernetes_deletes_is_a_danger(kube, former, present):
    kube.etcd.put(*OUTSIDE, *BASE, former)
    backup = kube.backup()
    kube.etcd.put(present)
    with pytest.raises(Refused, match="--allow deletes-dependents"):
        kube.restore(backup, former.key, overwrite=True, confirm="demo")
    assert kube.etcd.transactions == []
