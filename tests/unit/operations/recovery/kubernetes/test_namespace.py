"""`restore --namespace` on the simulated cluster."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from etcdctl_remote.console.run.plans import PlanView, losses
from etcdctl_remote.errors import Failed, NoTerminal, Refused, UsageError
from etcdctl_remote.observed.kubernetes.places import NamespaceKeys
from etcdctl_remote.operations.recovery import key_source
from etcdctl_remote.operations.recovery.restore_keys import describe_success
from etcdctl_remote.plan.step import Fact
from tests.simulation.cluster import Crash
from tests.simulation.kube_values import Stored, claim_and_volume, definition, service
from tests.simulation.kubernetes import MAX_BYTES, KubeEtcd
from tests.unit.operations.backups.backup_files import flip_bit
from tests.unit.operations.recovery.kubernetes.namespaces import (
    BASE,
    OUTSIDE,
    after_the_plan,
    generated_objects,
)

SHOP = BASE[0]
WEB = Stored("Deployment", "web")
WEB_1 = Stored("ReplicaSet", "web-1", owners=(WEB,))
WIDGET = Stored("Widget", "w")
PART = Stored("ConfigMap", "part", owners=(WIDGET,))
SECRET = Stored("Secret", "db", encrypted="key1")
OTHER_SECRET = SECRET.but(namespace="bank")


def deleted(kube, *objects):
    """Return a backup from before the deletion of the namespace."""
    backup = kube.start(*OUTSIDE, *BASE, *objects)
    kube.delete_namespace()
    return backup


def last_line(plan):
    return describe_success(NamespaceKeys(b"shop"), plan)


def written(kube):
    return [key for keys in kube.etcd.transactions for key in keys]


@settings(suppress_health_check=[HealthCheck.function_scoped_fixture, HealthCheck.too_slow])
@given(generated_objects(encrypted=st.just("")), st.none() | st.integers(0, 6))
def test_all_comes_back_at_the_first_write_also_after_a_kill_at_any_transaction(kube, objects, budget):
    kube.etcd = KubeEtcd()
    backup = kube.start(*OUTSIDE, *objects)
    before = kube.etcd.objects
    kube.delete_namespace()
    kube.etcd.budget = budget
    with suppress(Crash):
        kube.restore(backup)
    kube.etcd.budget = None
    kube.restore(backup)
    assert kube.etcd.objects == before
    assert sorted(written(kube)) == sorted(each.key for each in objects)
    assert not kube.restore(backup)


@settings(suppress_health_check=[HealthCheck.function_scoped_fixture, HealthCheck.too_slow])
@given(generated_objects(encrypted=st.sampled_from(["", "key1"])))
def test_with_encrypted_values_the_task_succeeds_exactly_if_all_is_back(kube, objects):
    kube.etcd = KubeEtcd()
    backup = kube.start(*OUTSIDE, OTHER_SECRET, *objects)
    before = kube.etcd.objects
    kube.delete_namespace()
    said = ""
    try:
        kube.restore(backup, confirm="demo")
    except Failed as failure:
        said = failure.message
    lost = [each for key, each in before.items() if kube.etcd.objects.get(key) != each]
    assert bool(said) == bool(lost)
    assert all(f"{each.kind}/{each.name}" in said for each in lost)
    assert max(map(written(kube).count, written(kube))) <= 2


def test_the_plan_counts_by_kind_and_names_what_matters(kube):
    done = {"status": {"conditions": [{"type": "Complete", "status": "True"}]}}
    backup = deleted(
        kube,
        *(WEB, WEB_1, Stored("Pod", "web-1-a", owners=(WEB_1,)), Stored("Pod", "by-hand")),
        *(Stored("Lease", "leader"), Stored("ConfigMap", "going", deleting=True)),
        *(Stored("Job", "migrate"), Stored("Job", "seed", body=done), Stored("RoleBinding", "admins")),
    )
    plan = kube.restore(backup, dry_run=True)
    assert plan.title == f"restore 9 objects of shop from {backup.name}"
    assert plan.notes[:2] == (
        f"shop in {backup.name}: 1 ConfigMap, 1 Deployment, 2 Jobs, 1 Namespace, 1 Pod, 1 ReplicaSet, 1 RoleBinding, "
        "1 ServiceAccount",
        "left to the controllers: 1 ConfigMap, 1 Lease, 1 Pod",
    )
    bindings, job = losses(plan)
    assert bindings.endswith(": RoleBinding/admins")
    assert job == "the Job migrate was unfinished, and will run again"
    assert (written(kube), kube.waits, plan.dangers, plan.incomplete) == ([], [], (), False)


def test_a_second_run_says_that_it_counts_only_a_part(kube):
    backup = deleted(kube, WEB)
    assert last_line(kube.restore(backup)).startswith("they are back, and were still there 30 s later")
    kube.etcd.delete(WEB)
    assert kube.restore(backup).notes[0] == f"1 of the 4 objects of shop in {backup.name}: 1 Deployment"


def test_another_programs_key_is_left_out_and_named(kube):
    key = b"/registry/other-program/shop/lock"
    kube.etcd.commit({key: b"1"})
    backup = deleted(kube)
    kube.etcd.commit({key: None})
    assert kube.restore(backup).notes[-1].endswith(f"are left out: {key.decode()}")
    assert set(written(kube)) == {each.key for each in BASE}


def test_a_namespace_that_is_too_large_gets_prefixes_of_its_own(kube, monkeypatch):
    backup = deleted(kube)
    monkeypatch.setattr(key_source, "MAX_MEMORY_BYTES", 1)
    with pytest.raises(Refused) as refusal:
        kube.restore(backup)
    assert "`--prefix /registry/secrets/shop/`" in refusal.value.hint


def test_nothing_outside_the_namespace_is_written(kube):
    claim, volume = claim_and_volume("data")
    outside = (volume, Stored("ClusterRoleBinding", "shop"), Stored("ConfigMap", "shop", "bank"))
    backup = deleted(kube, claim, *outside)
    kube.etcd.delete(*outside)
    plan = kube.restore(backup)
    assert set(written(kube)) == {each.key for each in (*BASE, claim)}
    assert losses(plan) == [
        "the PersistentVolumeClaim data will be Lost: its volume disk-data is gone. If the disk still exists, bring "
        "the volume back afterwards: `restore --from BACKUP --key /registry/persistentvolumes/disk-data`"
    ]


def test_a_claim_is_warned_of_only_if_its_volume_cannot_be_bound(kube):
    claim, volume = claim_and_volume("data")
    backup = deleted(kube, claim, volume)
    assert losses(kube.restore(backup, dry_run=True)) == []
    kube.etcd.put(*claim_and_volume("data", namespace="bank"))
    (warning,) = losses(kube.restore(backup, dry_run=True))
    assert warning.endswith("its volume disk-data belongs to another claim")


def test_openshifts_two_roots_are_one_cluster(kube):
    objects = [each.but(root="/kubernetes.io") for each in (*OUTSIDE, *BASE, WIDGET)]
    backup = kube.start(*objects, Stored("Route", "web", root="/openshift.io"))
    before = kube.etcd.objects
    kube.delete_namespace()
    kube.restore(backup)
    assert kube.etcd.objects == before


# -- the second look -----------------------------------------------------------------------


def test_an_encrypted_value_that_came_before_its_owner_is_written_once_more(kube):
    secret = SECRET.but(owners=(WEB,))
    kube.restore(deleted(kube, WEB, secret, OTHER_SECRET))
    assert (kube.etcd.collected, written(kube).count(secret.key), kube.waits) == ([secret], 2, [30, 30])
    assert secret.key in kube.contents()


def test_an_operators_workload_with_an_encrypted_dependent_stays_at_the_second_write(kube):
    database = Stored("StatefulSet", "db", owners=(WIDGET,))
    secret = SECRET.but(owners=(database,))
    backup = deleted(kube, WIDGET, database, secret, OTHER_SECRET)
    kube.meanwhile = [lambda: kube.etcd.delete(database)]
    kube.restore(backup)
    assert kube.etcd.transactions[-2:] == [[database.key], [secret.key]]


def test_a_collected_service_is_written_once_more_with_its_own_endpoints(kube):
    owned = service("mail", "10.96.0.9", owners=(WIDGET,))
    endpoints = Stored("Endpoints", "mail")
    backup = deleted(kube, WIDGET, owned, endpoints)
    kube.meanwhile = [lambda: kube.etcd.delete(owned)]
    kube.restore(backup)
    assert kube.etcd.transactions[-1] == [owned.key, endpoints.key]
    assert kube.contents()[endpoints.key] == endpoints


def test_a_replica_set_that_its_controller_has_made_anew_is_named_but_is_no_failure(kube):
    backup = deleted(kube, WEB, WEB_1)
    kube.meanwhile = [lambda: (kube.etcd.delete(WEB_1), kube.etcd.put(WEB_1.but(life="new")))]
    plan = kube.restore(backup)
    assert kube.warnings == ["their controllers have replaced these objects: ReplicaSet/web-1"]
    assert last_line(plan).startswith(
        "Kubernetes has replaced or removed 1 object, as the warnings say. The others are back"
    )


def test_a_replica_set_whose_controller_was_quicker_than_the_write_is_no_failure(kube):
    backup = kube.start(*OUTSIDE, *BASE, WEB, WEB_1)
    kube.etcd.delete(WEB_1)
    after_the_plan(kube, lambda: kube.etcd.put(WEB_1.but(life="new")))
    kube.restore(backup)
    assert kube.warnings == ["their controllers have replaced these objects: ReplicaSet/web-1"]


def test_a_replica_set_that_is_only_gone_is_a_failure(kube):
    backup = deleted(kube, WEB, WEB_1)
    kube.meanwhile = [lambda: kube.etcd.delete(WEB_1)] * 2
    with pytest.raises(Failed, match="These were deleted again: ReplicaSet/web-1\n"):
        kube.restore(backup)
    assert kube.warnings == []


@pytest.mark.parametrize("owners", [(), (Stored("CronJob", "bill"),)], ids=["alone", "of a CronJob"])
def test_a_job_that_was_cleaned_up_does_not_run_again_and_is_no_failure(kube, owners):
    job = Stored("Job", "bill-1", owners=owners)
    backup = deleted(kube, *owners, job, Stored("ConfigMap", "input", owners=(job,)))
    kube.meanwhile = [lambda: kube.etcd.delete(job)]
    plan = kube.restore(backup)
    (warning,) = kube.warnings
    assert warning.endswith("they are not written again: ConfigMap/input, Job/bill-1")
    assert (written(kube).count(job.key), kube.waits) == (1, [30])
    assert "removed 2 objects" in last_line(plan)


def test_a_job_that_was_collected_with_its_owner_is_a_failure_although_the_owner_is_back(kube):
    job = Stored("Job", "setup", owners=(PART,))
    backup = deleted(kube, WIDGET, PART, job)
    kube.meanwhile = [lambda: kube.etcd.delete(PART)]
    with pytest.raises(Failed, match="These were deleted again: Job/setup\n"):
        kube.restore(backup)
    assert (PART.key in kube.contents(), written(kube).count(job.key)) == (True, 1)


def test_an_operators_new_secret_is_not_ours_although_it_was_updated_since(kube):
    backup = deleted(kube, SECRET, OTHER_SECRET)
    new = SECRET.but(life="new")
    kube.meanwhile = [
        lambda: (kube.etcd.delete(SECRET), kube.etcd.put(new), kube.etcd.put(new.but(finalizers=("a",))))
    ]
    with pytest.raises(Failed, match="written by someone else: Secret/db"):
        kube.restore(backup)


def test_an_object_is_written_once_more_only_if_its_owner_lives_and_only_once(kube):
    tenant = Stored("Tenant", "t")
    of_tenant = Stored("ConfigMap", "of-tenant", owners=(tenant,))
    backup = deleted(kube, WEB, WEB_1, WIDGET, PART, tenant, of_tenant)
    kube.meanwhile = [lambda: kube.etcd.delete(WEB, PART, of_tenant), lambda: kube.etcd.delete(PART)]
    with pytest.raises(Failed, match="3 of 8 objects did not stay") as failure:
        kube.restore(backup)
    assert failure.value.message.endswith(": ConfigMap/part, Deployment/web, ReplicaSet/web-1")
    assert sorted(kube.etcd.transactions[-1]) == [of_tenant.key, PART.key]


def test_nothing_is_written_again_into_a_namespace_that_was_deleted_again(kube):
    backup = deleted(kube, SECRET, OTHER_SECRET)
    kube.meanwhile = [kube.delete_namespace]
    with pytest.raises(Failed, match="4 of 4 objects"):
        kube.restore(backup)
    assert kube.contents() == {}


@pytest.mark.parametrize("each", [WEB, SECRET], ids=["plain", "encrypted"])
def test_an_updated_object_has_stayed_and_a_new_one_of_its_name_has_not(kube, each):
    backup = deleted(kube, each, OTHER_SECRET)
    kube.meanwhile = [lambda: kube.etcd.put(each.but(finalizers=("new",)))]
    kube.restore(backup)

    kube.delete_namespace()
    kube.meanwhile = [lambda: (kube.etcd.delete(each), kube.etcd.put(each.but(life="new")))]
    with pytest.raises(Failed, match=f"written by someone else: {each.kind}/{each.name}\n"):
        kube.restore(backup)
    assert kube.contents()[each.key].life == "new"


def test_an_object_that_is_being_deleted_has_not_stayed(kube):
    backup = deleted(kube, WEB)
    kube.meanwhile = [lambda: kube.etcd.put(WEB.but(deleting=True, finalizers=("hold",)))]
    with pytest.raises(Failed, match="Deployment/web"):
        kube.restore(backup)


def test_an_overwrite_that_lost_against_a_controller_is_reported_although_the_uid_is_the_same(kube):
    backup = kube.start(*OUTSIDE, *BASE, WEB)
    kube.etcd.put(WEB.but(finalizers=("a",)))
    after_the_plan(kube, lambda: kube.etcd.put(WEB.but(finalizers=("b",))))
    with pytest.raises(Failed, match="written by someone else: Deployment/web"):
        kube.restore(backup, overwrite=True, confirm="demo")


def test_a_family_beyond_etcds_limits_is_split_and_a_value_beyond_them_is_named(kube):
    parts = [PART.but(name=f"p{number}", body={"padding": "x" * 9000}) for number in range(200)]
    huge = Stored("ConfigMap", "huge", body={"padding": "x" * MAX_BYTES})
    with pytest.raises(Failed, match=r"1 of 205 objects .* too large for etcd: ConfigMap/huge\n"):
        kube.restore(deleted(kube, WIDGET, *parts, huge))
    assert kube.etcd.collected == []


# -- refusals, and what is left out --------------------------------------------------------


def test_a_terminating_namespace_is_refused_with_what_holds_it(kube):
    backup = kube.start(*OUTSIDE, *BASE, WEB)
    failure = {
        "type": "NamespaceDeletionDiscoveryFailure",
        "status": "True",
        "message": "metrics\x1b[2J `stop`",
    }
    kube.etcd.put(
        SHOP.but(deleting=True, body={"status": {"conditions": [failure]}}), WIDGET.but(finalizers=("a/b",))
    )
    kube.etcd.control()
    kube.etcd.put(Stored("Pod", "slow"))
    with pytest.raises(Refused) as refusal:
        kube.restore(backup, overwrite=True, confirm="demo")
    assert refusal.value.code == "namespace-terminating"
    assert refusal.value.what == (
        "the namespace shop is terminating, and waits for the finalizer a/b of Widget/w; the deletion of 1 Pod; "
        "the end of this error: \"metrics [2J 'stop'\""
    )
    assert written(kube) == []


def test_a_backup_from_before_kubernetes_was_installed_anew_needs_foreign(kube):
    backup = deleted(kube)
    kube.etcd.put(OUTSIDE[0].but(life="new"))
    with pytest.raises(Refused, match="another Kubernetes cluster") as refusal:
        kube.restore(backup)
    assert "`--foreign`" in refusal.value.hint
    with pytest.raises(NoTerminal):
        kube.restore(replace(backup, foreign=True))
    plan = kube.restore(replace(backup, foreign=True), confirm="demo")
    (warning,) = losses(plan)
    assert "another Kubernetes cluster" in warning
    assert [danger.code for danger in plan.dangers] == ["foreign-backup"]


def test_an_encryption_key_that_no_live_value_uses_needs_the_clusters_name(kube):
    backup = deleted(kube, SECRET, OTHER_SECRET)
    assert kube.restore(backup, dry_run=True).dangers == ()
    kube.etcd.put(OTHER_SECRET.but(encrypted="key2"))
    with pytest.raises(NoTerminal):
        kube.restore(backup)
    (danger,) = kube.restore(backup, confirm="demo").dangers
    assert danger.code == "unknown-encryption-key"
    assert danger.startswith("the key aesgcm:v1:key1 encrypts 1 Secret")


@pytest.mark.parametrize(
    ("key", "said"),
    [("old", "the key aesgcm:v1:old encrypts 1 Secret of"), ("", "this plan has 1 Secret without")],
)
def test_only_live_values_of_the_same_resource_show_that_a_value_can_be_read(kube, key, said):
    settings = Stored("ConfigMap", "settings", encrypted="old")
    others = (settings.but(namespace="bank"), BASE[2].but(namespace="bank"), OTHER_SECRET)
    (danger,) = kube.restore(
        deleted(kube, SECRET.but(encrypted=key), settings, *others), dry_run=True
    ).dangers
    assert (danger.code, danger.startswith(said)) == ("unknown-encryption-key", True)


def test_a_namespace_whose_owner_is_gone_is_refused_until_it_is_created_by_hand(kube):
    tenant = Stored("Tenant", "t")
    backup = kube.start(*OUTSIDE, tenant, SHOP.but(owners=(tenant,)), *BASE[1:], WEB)
    kube.delete_namespace()
    kube.etcd.delete(tenant)
    with pytest.raises(Refused, match="its owner is gone: the Tenant t"):
        kube.restore(backup)
    assert written(kube) == []
    kube.etcd.put(SHOP.but(life="new"))
    kube.restore(backup, overwrite=True, confirm="demo")
    assert (kube.contents()[SHOP.key].life, WEB.key in kube.contents()) == ("new", True)


def test_a_claim_whose_owner_was_created_again_makes_the_run_incomplete(kube):
    database = Stored("StatefulSet", "db")
    claim, _ = claim_and_volume("data", owners=(database,))
    backup = deleted(kube, database, claim)
    kube.etcd.put(SHOP.but(life="new"), database.but(life="new"))
    plan = kube.restore(backup)
    assert (plan.incomplete, plan.left_out) == (True, ("PersistentVolumeClaim/data",))
    assert losses(plan) == ["left out, because their owners do not come back: PersistentVolumeClaim/data"]


@pytest.mark.parametrize(("wanted", "home"), [("shop", ""), (b"/registry/statefulsets/", "shop/")])
def test_what_loses_its_owner_by_an_overwrite_is_a_danger(kube, wanted, home):
    database = Stored("StatefulSet", "db")
    backup = kube.start(*OUTSIDE, *BASE, database, WEB)
    new = database.but(life="new")
    claim, volume = claim_and_volume("data", life="new", owners=(new,))
    of_claim, shared = Stored("ConfigMap", "a", owners=(claim,)), Stored("ConfigMap", "b", owners=(new, WEB))
    kube.etcd.put(new, claim, volume, of_claim, shared)
    plan = kube.restore(backup, wanted, overwrite=True, confirm="demo")
    (danger,) = (each for each in plan.dangers if each.code == "deletes-dependents")
    assert danger.startswith("1 ConfigMap, 1 PersistentVolumeClaim will lose their owners")
    assert f": ConfigMap/{home}a, PersistentVolumeClaim/{home}data. They may keep running" in danger
    assert losses(plan)[0].startswith("the PersistentVolume disk-data may lose its claim")
    assert kube.etcd.collected == []
    kube.etcd.restart_controllers()
    assert {each.key for each in kube.etcd.collected} == {claim.key, volume.key, of_claim.key}


def test_one_pod_that_loses_its_owner_stays_and_the_danger_names_the_clean_way(kube):
    database = Stored("StatefulSet", "db")
    backup = kube.start(*OUTSIDE, *BASE, database)
    new = database.but(life="new")
    kube.etcd.put(new, pod := Stored("Pod", "db-0", owners=(new,)))
    danger = kube.restore(backup, overwrite=True, confirm="demo").dangers[0]
    assert danger.startswith(
        "1 Pod will lose its owner, because `--overwrite` changes UIDs: Pod/db-0. It may"
    )
    assert "may delete it at any later time" in danger
    assert danger.endswith("with kubectl, and restore without `--overwrite`")
    assert pod.key in kube.contents()


def test_the_plan_says_which_checks_the_encryption_prevents(kube):
    job = Stored("Job", "migrate", encrypted="key1")
    assert (
        kube.restore(deleted(kube, job, job.but(namespace="bank"))).notes[-1].endswith("warn of them: 1 jobs")
    )


@pytest.mark.parametrize(
    ("ip", "port", "taken"), [("10.96.0.9", 0, "address 10.96.0.9"), ("10.96.0.8", 30001, "port 30001")]
)
def test_a_service_whose_address_is_taken_comes_only_once_that_is_free(kube, ip, port, taken):
    web = service("web", "10.96.0.9", 30001)
    backup = deleted(kube, web, service("headless", "None"), service("headless", "None", namespace="bank"))
    kube.etcd.put(thief := service("new", ip, port, namespace="bank"))
    plan = kube.restore(backup)
    assert (plan.incomplete, plan.left_out, web.key in kube.contents()) == (True, ("Service/web",), False)
    assert f"the Service bank/new has the {taken} now" in losses(plan)[0]
    assert last_line(plan).startswith("not all objects could be restored. The others are back")
    assert kube.restore(backup).incomplete
    kube.etcd.delete(thief)
    assert not kube.restore(backup).incomplete
    assert web.key in kube.contents()


@pytest.mark.parametrize("now", [None, definition().but(deleting=True), definition(version="v2")])
def test_a_custom_resource_and_its_dependents_wait_for_their_definition(kube, now):
    backup = deleted(kube, WIDGET, PART)
    kube.etcd.put(now) if now else kube.etcd.delete(definition())
    plan = kube.restore(backup)
    assert (plan.incomplete, plan.left_out) == (True, ("Widget/w",))
    assert "widgets.example.com" in losses(plan)[0]
    assert plan.notes[-1].endswith("their owners do not come back: ConfigMap/part")
    assert set(written(kube)) == {each.key for each in BASE}
    kube.etcd.put(definition())
    assert not kube.restore(backup).incomplete
    assert PART.key in kube.contents()


def test_a_namespace_that_was_created_again_keeps_what_it_has(kube):
    backup = deleted(kube, WEB, WEB_1, WIDGET, PART)
    kube.etcd.put(SHOP.but(life="new"), WEB.but(life="new"), Stored("ConfigMap", "new"))
    kube.etcd.control()
    by_hand = kube.contents()
    plan = kube.restore(backup)
    assert kube.contents() == by_hand | {each.key: each for each in (BASE[2], WIDGET, PART)}
    assert plan.notes[-2].endswith("`--overwrite`: Deployment/web, Namespace/shop, ServiceAccount/default")
    assert plan.notes[-1].endswith("do not come back: ReplicaSet/web-1")

    with pytest.raises(NoTerminal):
        kube.restore(backup, overwrite=True)
    kube.restore(backup, overwrite=True, confirm="demo")
    assert [each.name for each in kube.contents().values() if each.life != "old"] == []
    assert (WEB_1.key in kube.contents(), len(kube.contents()), kube.etcd.collected) == (True, 8, [])


def test_overwriting_a_new_claim_warns_of_its_volume(kube):
    backup = deleted(kube, *claim_and_volume("data"))
    claim, volume = claim_and_volume("data", life="new")
    kube.etcd.put(claim.but(body={"spec": {"volumeName": "new"}}), volume.but(name="new"))
    warning, _ = losses(kube.restore(backup, overwrite=True, dry_run=True))
    assert warning.startswith("the PersistentVolume new will have no claim")


@pytest.mark.parametrize(
    "volume_name", ["new", "", "disk-data"], ids=["bound", "pending", "waits for the old"]
)
def test_a_kept_claim_without_the_former_volume_is_warned_of_until_it_is_deleted(kube, volume_name):
    claim, volume = claim_and_volume("data")
    backup = deleted(kube, claim, volume)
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
    backup = deleted(kube, claim, volume)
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
    assert isinstance(note, Fact)
    assert note == "changed since, but with the same UID, and kept without `--overwrite`: 1 object"
    kube.etcd.put(WIDGET.but(life="new"), SECRET.but(finalizers=("a",)))
    assert kube.restore(backup).notes[-1].endswith("unless you add `--overwrite`: Secret/db, Widget/w")


def test_names_from_a_backup_stay_text(kube):
    odd = "a\x1b[2J\n`stop`\u202e"
    plan = kube.restore(deleted(kube, Stored("RoleBinding", odd), Stored(odd, "b"), Stored("Job", odd)))
    assert all(note.isprintable() and "`stop`" not in note for note in plan.notes)
    assert PlanView(plan).text().count(r"a\x1b[2J\x0a\x60stop\x60\xe2\x80\xae") == 5


# -- a source without the namespace --------------------------------------------------------


def test_the_newest_sound_backup_with_the_active_namespace_is_named(kube):
    kube.start(*OUTSIDE, *BASE)
    wanted = kube.backup()
    damaged = kube.backup()
    flip_bit(damaged.path)
    kube.etcd.put(SHOP.but(deleting=True))
    terminating = kube.backup()
    kube.delete_namespace()
    *_, latest = (kube.backup() for _ in range(11))
    for backup, said in ((latest, "has no namespace shop"), (terminating, "only while it was being deleted")):
        with pytest.raises(UsageError, match=said) as error:
            kube.restore(backup)
        assert error.value.hint.endswith(f"`restore --from {wanted.name} --namespace shop`")


@pytest.mark.parametrize(("name", "hint"), [("shpo", "similar names: shop"), ("zzz", "check the spelling")])
def test_a_name_that_no_backup_has_gets_the_similar_ones(kube, name, hint):
    deleted(kube)
    with pytest.raises(UsageError) as error:
        kube.restore(kube.backup(), name)
    assert error.value.hint == f"it is not in the 1 other backup either; {hint}"


def test_a_namespace_that_was_being_deleted_gets_no_other_names(kube):
    kube.etcd.put(*OUTSIDE, Stored("Namespace", "shop-2"), SHOP.but(deleting=True))
    kube.backup()
    backup = kube.backup()
    with pytest.raises(UsageError) as error:
        kube.restore(backup)
    assert f"{backup.name} has the namespace shop only while it was being deleted" in kube.told
    assert error.value.hint == "it is not in the 1 other backup either"


def test_the_search_says_how_long_it_is_and_its_advice_keeps_the_flags(kube):
    wanted = deleted(kube)
    kube.backup()
    with pytest.raises(UsageError) as error:
        kube.restore(replace(kube.backup(), foreign=True), overwrite=True)
    assert "looking for it in up to 2 other backups, newest first. Ctrl-C is safe" in kube.told
    assert error.value.hint.endswith(f"`restore --from {wanted.name} --namespace shop --foreign --overwrite`")


def test_a_backup_that_cannot_be_read_is_not_denied(kube):
    flip_bit(deleted(kube).path)
    with pytest.raises(UsageError) as error:
        kube.restore(kube.backup())
    assert error.value.hint.startswith("no other backup could be read")


def test_a_revision_during_the_deletion_leads_to_the_last_one_before_it(kube):
    kube.start(*OUTSIDE, *BASE, WEB, WEB_1)
    before = kube.etcd.objects
    last = len(kube.etcd.history) - 1
    kube.etcd.put(SHOP.but(deleting=True))
    kube.etcd.control()
    kube.etcd.put(SHOP.but(deleting=True, finalizers=("a",)))
    kube.delete_namespace()
    with pytest.raises(UsageError) as error:
        kube.restore(len(kube.etcd.history) - 2)
    assert error.value.hint == f"run `restore --revision {last} --namespace shop`"
    kube.restore(last)
    assert kube.etcd.objects == before
