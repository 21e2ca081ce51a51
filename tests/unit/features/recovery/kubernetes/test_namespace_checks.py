"""What `restore --namespace` refuses, warns of, or leaves out.

`each.but(life="new")` is an object that was created again, and so has another UID. `NoTerminal` shows that a plan
needs the cluster's name as its confirmation.

`kube` is a simulated Kubernetes on a simulated etcd. `kube.start` writes objects and returns a backup, and `kube.restore`
restores the namespace `shop`, which is also the default namespace of a `Stored` object. `BASE` is that namespace with its
default ServiceAccount and ConfigMap, and `OUTSIDE` has objects that are not in it. `back_up_and_delete` backs up both
with further objects, and then deletes `shop`.

`WEB` is a Deployment that owns the ReplicaSet `WEB_1`. `WIDGET` is a custom resource that owns the ConfigMap `PART`.
`SECRET` is encrypted with key1; so is `OTHER_SECRET`, in the namespace `bank`, which shows that key1 is still in use.
`losses` lists a plan's warnings. `claim_and_volume("data")` is the claim data with its volume disk-data.
"""

from dataclasses import replace

import pytest

from etcdctl_remote.console.run.plans import PlanView, losses
from etcdctl_remote.errors import NoTerminal, Refused
from tests.simulation.kube_values import Stored, claim_and_volume, definition, service
from tests.unit.features.recovery.kubernetes.namespaces import BASE, KUBE_SYSTEM, OUTSIDE, ROOT_CA, SHOP
from tests.unit.features.recovery.kubernetes.shop import (
    OTHER_SECRET,
    PART,
    SECRET,
    WEB,
    WEB_1,
    WIDGET,
    back_up_and_delete,
    last_line,
    written_keys,
)


def test_a_terminating_namespace_is_refused_with_what_it_waits_for(kube):
    backup = kube.start(*OUTSIDE, *BASE, WEB)
    failure = {
        "type": "NamespaceDeletionDiscoveryFailure",
        "status": "True",
        # The terminal escape and the backticks must not reach the operator's screen.
        "message": "metrics\x1b[2J `stop`",
    }
    kube.etcd.put(
        SHOP.but(deleting=True, body={"status": {"conditions": [failure]}}), WIDGET.but(finalizers=("a/b",))
    )
    kube.etcd.control()  # lets the controllers act
    kube.etcd.put(Stored("Pod", "slow"))
    with pytest.raises(Refused) as refusal:
        kube.restore(backup, overwrite=True, confirm="demo")
    assert refusal.value.code == "namespace-terminating"
    assert refusal.value.what == (
        "the namespace shop is terminating, and waits for the finalizer a/b of Widget/w; the deletion of 1 Pod; "
        "the end of this error: \"metrics [2J 'stop'\""
    )
    assert written_keys(kube) == []


def test_a_backup_from_before_kubernetes_was_installed_anew_needs_foreign(kube):
    backup = back_up_and_delete(kube)
    kube.etcd.put(KUBE_SYSTEM.but(life="new"))  # created again with a new UID
    with pytest.raises(Refused, match="another Kubernetes cluster") as refusal:
        kube.restore(backup)
    assert "`--foreign`" in refusal.value.hint
    with pytest.raises(NoTerminal):
        kube.restore(replace(backup, foreign=True))
    plan = kube.restore(replace(backup, foreign=True), confirm="demo")
    (warning,) = losses(plan)
    assert "another Kubernetes cluster" in warning
    assert [danger.code for danger in plan.dangers] == ["foreign-backup"]


@pytest.mark.parametrize("change", [{"life": "new"}, {"encrypted": "key1"}], ids=["other UID", "hidden UID"])
def test_another_clusters_secret_is_a_danger_although_our_key_has_the_same_name(kube, change):
    backup = replace(back_up_and_delete(kube, SECRET, OTHER_SECRET), foreign=True)
    assert kube.restore(backup, dry_run=True).dangers == ()
    kube.etcd.put(KUBE_SYSTEM.but(**change))
    dangers = kube.restore(backup, dry_run=True).dangers
    (danger,) = (each for each in dangers if each.code == "unknown-encryption-key")
    assert "key1 encrypts 1 Secret of this plan, but a key of that name may be another key" in danger


def test_the_secret_of_a_bare_snapshot_is_a_danger_if_no_uid_shows_its_cluster(kube):
    snapshot = replace(back_up_and_delete(kube, SECRET, OTHER_SECRET), manifest=None)
    kube.etcd.put(KUBE_SYSTEM.but(encrypted="key1"))
    (danger,) = kube.restore(snapshot, dry_run=True).dangers
    assert danger.code == "unknown-encryption-key"


def test_an_encryption_key_that_no_live_value_uses_needs_the_clusters_name(kube):
    backup = back_up_and_delete(kube, SECRET, OTHER_SECRET)
    assert kube.restore(backup, dry_run=True).dangers == ()
    kube.etcd.put(OTHER_SECRET.but(encrypted="key2"))
    with pytest.raises(Refused, match="--allow unknown-encryption-key"):
        kube.restore(backup, confirm="demo")
    (danger,) = kube.restore(backup, confirm="demo", allow="unknown-encryption-key").dangers
    assert danger.code == "unknown-encryption-key"
    assert danger.startswith("the key aesgcm:v1:key1 encrypts 1 Secret")


@pytest.mark.parametrize(
    ("key", "expected"),
    [("old", "the key aesgcm:v1:old encrypts 1 Secret of"), ("", "this plan has 1 Secret without")],
)
def test_only_live_values_of_the_same_resource_show_that_a_value_can_be_read(kube, key, expected):
    """The ConfigMaps use the key `old` or none, but the only live Secret uses key1. An empty `key` is no encryption."""
    settings = Stored("ConfigMap", "settings", encrypted="old")
    others = (settings.but(namespace="bank"), ROOT_CA.but(namespace="bank"), OTHER_SECRET)
    backup = back_up_and_delete(kube, SECRET.but(encrypted=key), settings, *others)
    (danger,) = kube.restore(backup, dry_run=True).dangers
    assert danger.code == "unknown-encryption-key"
    assert danger.startswith(expected)


def test_a_namespace_whose_owner_is_gone_is_refused_until_it_is_created_by_hand(kube):
    tenant = Stored("Tenant", "t")
    backup = kube.start(*OUTSIDE, tenant, SHOP.but(owners=(tenant,)), *BASE[1:], WEB)  # BASE[0] is SHOP
    kube.delete_namespace()
    kube.etcd.delete(tenant)
    with pytest.raises(Refused, match="its owner is gone: the Tenant t"):
        kube.restore(backup)
    assert written_keys(kube) == []
    kube.etcd.put(SHOP.but(life="new"))
    kube.restore(backup, overwrite=True, confirm="demo")
    assert kube.contents()[SHOP.key].life == "new"
    assert WEB.key in kube.contents()


def test_a_claim_whose_owner_was_created_again_makes_the_run_incomplete(kube):
    database = Stored("StatefulSet", "db")
    claim, _ = claim_and_volume("data", owners=(database,))
    backup = back_up_and_delete(kube, database, claim)
    kube.etcd.put(SHOP.but(life="new"), database.but(life="new"))
    plan = kube.restore(backup)
    assert plan.incomplete
    assert plan.left_out == ("PersistentVolumeClaim/data",)
    assert losses(plan) == ["left out, because their owners do not come back: PersistentVolumeClaim/data"]


@pytest.mark.parametrize(
    ("selection", "shown_namespace"),
    [
        pytest.param("shop", "", id="by namespace"),
        pytest.param(b"/registry/statefulsets/", "shop/", id="by prefix"),
    ],
)
def test_an_overwrite_that_orphans_objects_is_a_danger(kube, selection, shown_namespace):
    database = Stored("StatefulSet", "db")
    backup = kube.start(*OUTSIDE, *BASE, database, WEB)
    # The StatefulSet was created again, and has new dependents. Only `shared` has another owner that stays.
    new = database.but(life="new")
    claim, volume = claim_and_volume("data", life="new", owners=(new,))
    of_claim = Stored("ConfigMap", "a", owners=(claim,))
    shared = Stored("ConfigMap", "b", owners=(new, WEB))
    kube.etcd.put(new, claim, volume, of_claim, shared)

    plan = kube.restore(
        backup, selection, overwrite=True, confirm="demo", allow="deletes-dependents deletes-disk"
    )

    (danger,) = (each for each in plan.dangers if each.code == "deletes-dependents")
    assert danger.startswith("1 ConfigMap, 1 PersistentVolumeClaim will lose their owners")
    assert (
        f": ConfigMap/{shown_namespace}a, PersistentVolumeClaim/{shown_namespace}data. They may keep running"
        in danger
    )
    assert losses(plan)[0].startswith("the PersistentVolume disk-data may lose its claim")

    assert kube.etcd.collected == []  # the garbage collector notices only after a restart
    kube.etcd.restart_controllers()
    assert {each.key for each in kube.etcd.collected} == {claim.key, volume.key, of_claim.key}


def test_one_pod_that_loses_its_owner_stays_and_the_danger_names_the_safe_alternative(kube):
    database = Stored("StatefulSet", "db")
    backup = kube.start(*OUTSIDE, *BASE, database)
    new = database.but(life="new")
    kube.etcd.put(new, pod := Stored("Pod", "db-0", owners=(new,)))
    danger = kube.restore(backup, overwrite=True, confirm="demo", allow="deletes-dependents").dangers[0]
    assert danger.startswith(
        "1 Pod will lose its owner, because `--overwrite` changes UIDs: Pod/db-0. It may"
    )
    assert "may delete it at any later time" in danger
    assert danger.endswith("with kubectl, and restore without `--overwrite`")
    assert pod.key in kube.contents()


def test_the_plan_says_which_checks_the_encryption_prevents(kube):
    job = Stored("Job", "migrate", encrypted="key1")
    plan = kube.restore(back_up_and_delete(kube, job, job.but(namespace="bank")))
    assert plan.note_texts[-1].endswith("warn of them: 1 jobs")


@pytest.mark.parametrize(
    ("ip", "port", "taken"),
    [
        pytest.param("10.96.0.9", 0, "address 10.96.0.9", id="the address is taken"),
        pytest.param("10.96.0.8", 30001, "port 30001", id="the port is taken"),
    ],
)
def test_a_service_whose_address_is_taken_comes_only_once_that_is_free(kube, ip, port, taken):
    web = service("web", ip="10.96.0.9", port=30001)
    backup = back_up_and_delete(
        kube, web, service("headless", ip="None"), service("headless", ip="None", namespace="bank")
    )
    kube.etcd.put(other_service := service("new", ip, port, namespace="bank"))
    plan = kube.restore(backup)
    assert plan.incomplete
    assert plan.left_out == ("Service/web",)
    assert web.key not in kube.contents()
    assert f"the Service bank/new has the {taken} now" in losses(plan)[0]
    assert last_line(plan).startswith("not all objects could be restored. The others are back")
    assert kube.restore(backup).incomplete

    kube.etcd.delete(other_service)
    assert not kube.restore(backup).incomplete
    assert web.key in kube.contents()


@pytest.mark.parametrize(
    "live_definition",
    [
        pytest.param(None, id="gone"),
        pytest.param(definition().but(deleting=True), id="being deleted"),
        pytest.param(definition(version="v2"), id="another version"),
    ],
)
def test_a_custom_resource_and_its_dependents_wait_for_their_definition(kube, live_definition):
    backup = back_up_and_delete(kube, WIDGET, PART)
    if live_definition:
        kube.etcd.put(live_definition)
    else:
        kube.etcd.delete(definition())
    plan = kube.restore(backup)
    assert plan.incomplete
    assert plan.left_out == ("Widget/w",)
    assert "widgets.example.com" in losses(plan)[0]
    assert plan.note_texts[-1].endswith("their owners do not come back: ConfigMap/part")
    assert set(written_keys(kube)) == {each.key for each in BASE}

    kube.etcd.put(definition())
    assert not kube.restore(backup).incomplete
    assert PART.key in kube.contents()


def test_a_namespace_that_was_created_again_keeps_what_it_has(kube):
    backup = back_up_and_delete(kube, WEB, WEB_1, WIDGET, PART)
    kube.etcd.put(SHOP.but(life="new"), WEB.but(life="new"), Stored("ConfigMap", "new"))
    kube.etcd.control()
    by_hand = kube.contents()
    plan = kube.restore(backup)
    assert kube.contents() == by_hand | {each.key: each for each in (ROOT_CA, WIDGET, PART)}
    assert plan.note_texts[-2].endswith(
        "`--overwrite`: Deployment/web, Namespace/shop, ServiceAccount/default"
    )
    assert plan.note_texts[-1].endswith("do not come back: ReplicaSet/web-1")

    with pytest.raises(NoTerminal):
        kube.restore(backup, overwrite=True)
    kube.restore(backup, overwrite=True, confirm="demo")
    # Every object has its first UID again: "old" is the default `life`.
    assert [each.name for each in kube.contents().values() if each.life != "old"] == []
    assert WEB_1.key in kube.contents()
    assert len(kube.contents()) == 8  # the backup's seven objects, and the ConfigMap `new`
    assert kube.etcd.collected == []


def test_overwriting_a_new_claim_warns_of_its_volume(kube):
    backup = back_up_and_delete(kube, *claim_and_volume("data"))
    claim, volume = claim_and_volume("data", life="new")
    kube.etcd.put(claim.but(body={"spec": {"volumeName": "new"}}), volume.but(name="new"))
    warning, _ = losses(kube.restore(backup, overwrite=True, dry_run=True))
    assert warning.startswith("the PersistentVolume new will have no claim")


@pytest.mark.parametrize(
    "volume_name",
    [
        pytest.param("new", id="bound"),
        pytest.param("", id="pending"),
        pytest.param("disk-data", id="waits for the old"),
    ],
)
def test_a_kept_claim_without_the_former_volume_is_warned_of_until_it_is_deleted(kube, volume_name):
    claim, volume = claim_and_volume("data")
    backup = back_up_and_delete(kube, claim, volume)
    kube.etcd.put(new := claim.but(life="new", body={"spec": {"volumeName": volume_name}}))
    (warning,) = losses(kube.restore(backup, dry_run=True))
    assert warning.startswith(
        "the PersistentVolumeClaim data is kept, but does not have its former volume disk-data"
    )
    assert warning.endswith("delete the workload and the claim with kubectl, and run the task again")
    kube.etcd.delete(new)
    assert losses(kube.restore(backup)) == []
    assert kube.contents()[claim.key] == claim


def test_nobody_is_told_to_delete_a_kept_claim_for_a_volume_that_it_has_or_cannot_get(kube):
    claim, volume = claim_and_volume("data")
    backup = back_up_and_delete(kube, claim, volume)
    kube.etcd.put(*claim_and_volume("data", life="new"))
    assert losses(kube.restore(backup, dry_run=True)) == []
    kube.etcd.put(claim.but(life="newer", body={}))
    assert losses(kube.restore(backup, dry_run=True))[0].endswith(
        "old data. That volume belongs to another claim"
    )
    kube.etcd.delete(volume)
    assert losses(kube.restore(backup, dry_run=True))[0].endswith("old data. That volume is gone")


def test_kept_objects_are_only_counted_if_they_have_the_same_uid(kube):
    backup = kube.start(*OUTSIDE, *BASE, WEB, WIDGET, SECRET)
    kube.etcd.put(WEB.but(finalizers=("a",)))
    (note,) = kube.restore(backup).notes
    assert note.kind == "fact"
    assert note.text == "changed since, but with the same UID, and kept without `--overwrite`: 1 object"
    kube.etcd.put(WIDGET.but(life="new"), SECRET.but(finalizers=("a",)))
    assert kube.restore(backup).note_texts[-1].endswith("unless you add `--overwrite`: Secret/db, Widget/w")


def test_names_from_a_backup_are_escaped(kube):
    odd = "a\x1b[2J\n`stop`\u202e"
    plan = kube.restore(
        back_up_and_delete(kube, Stored("RoleBinding", odd), Stored(odd, "b"), Stored("Job", odd))
    )
    assert all(note.isprintable() and "`stop`" not in note for note in plan.note_texts)
    # The name appears five times in the plan, always escaped.
    assert PlanView(plan).text().count(r"a\x1b[2J\x0a\x60stop\x60\xe2\x80\xae") == 5
