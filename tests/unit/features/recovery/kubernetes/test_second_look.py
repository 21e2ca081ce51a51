"""After its writes, `restore --namespace` checks which objects have stayed, and writes some of them once more.

`kube.meanwhile` has what happens in the cluster during each of the task's waits. `kube.waits` has their seconds.

`kube` is a simulated Kubernetes on a simulated etcd. `kube.start` writes objects and returns a backup, and `kube.restore`
restores the namespace `shop`, which is also the default namespace of a `Stored` object. `BASE` is that namespace with its
default ServiceAccount and ConfigMap, and `OUTSIDE` has objects that are not in it. `back_up_and_delete` backs up both
with further objects, and then deletes `shop`.

`WEB` is a Deployment that owns the ReplicaSet `WEB_1`. `WIDGET` is a custom resource that owns the ConfigMap `PART`.
`SECRET` is encrypted with key1; so is `OTHER_SECRET`, in the namespace `bank`, which shows that key1 is still in use.
`each.but(life="new")` is an object that was created again, and so has another UID. Changing an object's `finalizers`
stands for any update. `kube.etcd.transactions` has the keys of each transaction of the task.
"""

import pytest

from etcdctl_remote.errors import Failed
from tests.simulation.kube_values import Stored, service
from tests.simulation.parts.kubernetes import MAX_BYTES
from tests.unit.features.recovery.kubernetes.namespaces import BASE, OUTSIDE, after_the_plan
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


def test_an_encrypted_value_that_came_before_its_owner_is_written_once_more(kube):
    """The Secret's owner cannot be read, so the Secret is written too early, and the garbage collector deletes it."""
    secret = SECRET.but(owners=(WEB,))
    kube.restore(back_up_and_delete(kube, WEB, secret, OTHER_SECRET))
    assert kube.etcd.collected == [secret]  # by the garbage collector
    assert written_keys(kube).count(secret.key) == 2
    assert kube.waits == [30, 30]  # after each write
    assert secret.key in kube.contents()


def test_an_operators_workload_with_an_encrypted_dependent_stays_at_the_second_write(kube):
    database = Stored("StatefulSet", "db", owners=(WIDGET,))
    secret = SECRET.but(owners=(database,))
    backup = back_up_and_delete(kube, WIDGET, database, secret, OTHER_SECRET)
    kube.meanwhile = [lambda: kube.etcd.delete(database)]  # during the first wait
    kube.restore(backup)
    assert kube.etcd.transactions[-2:] == [[database.key], [secret.key]]


def test_a_collected_service_is_written_once_more_with_its_own_endpoints(kube):
    owned = service("mail", "10.96.0.9", owners=(WIDGET,))
    endpoints = Stored("Endpoints", "mail")
    backup = back_up_and_delete(kube, WIDGET, owned, endpoints)
    kube.meanwhile = [lambda: kube.etcd.delete(owned)]
    kube.restore(backup)
    assert kube.etcd.transactions[-1] == [owned.key, endpoints.key]
    assert kube.contents()[endpoints.key] == endpoints


def test_a_replica_set_that_its_controller_has_made_anew_is_named_but_is_no_failure(kube):
    backup = back_up_and_delete(kube, WEB, WEB_1)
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
    backup = back_up_and_delete(kube, WEB, WEB_1)
    kube.meanwhile = [lambda: kube.etcd.delete(WEB_1)] * 2  # during both waits
    with pytest.raises(Failed, match="These were deleted again: ReplicaSet/web-1\n"):
        kube.restore(backup)
    assert kube.warnings == []


@pytest.mark.parametrize(
    "owners",
    [
        pytest.param((), id="alone"),
        pytest.param((Stored("CronJob", "bill"),), id="of a CronJob"),
    ],
)
def test_a_job_that_was_cleaned_up_does_not_run_again_and_is_no_failure(kube, owners):
    job = Stored("Job", "bill-1", owners=owners)
    backup = back_up_and_delete(kube, *owners, job, Stored("ConfigMap", "input", owners=(job,)))
    kube.meanwhile = [lambda: kube.etcd.delete(job)]
    plan = kube.restore(backup)
    (warning,) = kube.warnings
    assert warning.endswith("they are not written again: ConfigMap/input, Job/bill-1")
    assert written_keys(kube).count(job.key) == 1
    assert kube.waits == [30]
    assert "removed 2 objects" in last_line(plan)


def test_a_job_that_was_collected_with_its_owner_is_a_failure_although_the_owner_is_back(kube):
    job = Stored("Job", "setup", owners=(PART,))
    backup = back_up_and_delete(kube, WIDGET, PART, job)
    kube.meanwhile = [lambda: kube.etcd.delete(PART)]
    with pytest.raises(Failed, match="These were deleted again: Job/setup\n"):
        kube.restore(backup)
    assert PART.key in kube.contents()
    assert written_keys(kube).count(job.key) == 1


def test_a_recreated_and_then_updated_secret_counts_as_written_by_someone_else(kube):
    backup = back_up_and_delete(kube, SECRET, OTHER_SECRET)
    new = SECRET.but(life="new")
    kube.meanwhile = [
        lambda: (kube.etcd.delete(SECRET), kube.etcd.put(new), kube.etcd.put(new.but(finalizers=("a",))))
    ]
    with pytest.raises(Failed, match="written by someone else: Secret/db"):
        kube.restore(backup)


def test_an_object_is_written_once_more_only_if_its_owner_lives_and_only_once(kube):
    tenant = Stored("Tenant", "t")
    of_tenant = Stored("ConfigMap", "of-tenant", owners=(tenant,))
    backup = back_up_and_delete(kube, WEB, WEB_1, WIDGET, PART, tenant, of_tenant)
    kube.meanwhile = [lambda: kube.etcd.delete(WEB, PART, of_tenant), lambda: kube.etcd.delete(PART)]
    # The Tenant is outside the namespace, and stays. WEB has no owner and WEB_1 has lost its own, so neither is written
    # again. `of_tenant` and PART are, but PART is then deleted a second time.
    with pytest.raises(Failed, match="3 of 8 objects did not stay") as failure:
        kube.restore(backup)
    assert failure.value.message.endswith(": ConfigMap/part, Deployment/web, ReplicaSet/web-1")
    assert sorted(kube.etcd.transactions[-1]) == [of_tenant.key, PART.key]


def test_nothing_is_written_again_into_a_namespace_that_was_deleted_again(kube):
    backup = back_up_and_delete(kube, SECRET, OTHER_SECRET)
    kube.meanwhile = [kube.delete_namespace]
    with pytest.raises(Failed, match="4 of 4 objects"):  # BASE and the Secret
        kube.restore(backup)
    assert kube.contents() == {}


@pytest.mark.parametrize(
    "each",
    [
        pytest.param(WEB, id="plain"),
        pytest.param(SECRET, id="encrypted"),
    ],
)
def test_an_updated_object_is_no_failure_but_a_recreated_one_is(kube, each):
    backup = back_up_and_delete(kube, each, OTHER_SECRET)
    kube.meanwhile = [lambda: kube.etcd.put(each.but(finalizers=("new",)))]
    kube.restore(backup)

    kube.delete_namespace()
    kube.meanwhile = [lambda: (kube.etcd.delete(each), kube.etcd.put(each.but(life="new")))]
    with pytest.raises(Failed, match=f"written by someone else: {each.kind}/{each.name}\n"):
        kube.restore(backup)
    assert kube.contents()[each.key].life == "new"


def test_a_restored_object_that_is_being_deleted_is_a_failure(kube):
    backup = back_up_and_delete(kube, WEB)
    kube.meanwhile = [lambda: kube.etcd.put(WEB.but(deleting=True, finalizers=("hold",)))]
    with pytest.raises(Failed, match="Deployment/web"):
        kube.restore(backup)


def test_an_overwrite_that_lost_against_a_controller_is_reported_although_the_uid_is_the_same(kube):
    backup = kube.start(*OUTSIDE, *BASE, WEB)
    kube.etcd.put(WEB.but(finalizers=("a",)))
    after_the_plan(kube, lambda: kube.etcd.put(WEB.but(finalizers=("b",))))
    with pytest.raises(Failed, match="written by someone else: Deployment/web"):
        kube.restore(backup, overwrite=True, confirm="demo")


def test_dependents_beyond_etcds_limits_are_split_and_an_oversized_value_is_reported(kube):
    parts = [PART.but(name=f"p{number}", body={"padding": "x" * 9000}) for number in range(200)]
    huge = Stored("ConfigMap", "huge", body={"padding": "x" * MAX_BYTES})
    with pytest.raises(Failed, match=r"1 of 205 objects .* too large for etcd: ConfigMap/huge\n"):
        kube.restore(back_up_and_delete(kube, WIDGET, *parts, huge))
    assert kube.etcd.collected == []
