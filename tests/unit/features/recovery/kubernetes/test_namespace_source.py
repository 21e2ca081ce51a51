"""The advice of `restore --namespace` when the chosen backup or revision lacks the namespace.

`kube` is a simulated Kubernetes on a simulated etcd. `kube.start` writes objects and returns a backup, and `kube.restore`
restores the namespace `shop`, which is also the default namespace of a `Stored` object. `BASE` is that namespace with its
default ServiceAccount and ConfigMap, and `OUTSIDE` has objects that are not in it. `back_up_and_delete` backs up both
with further objects, and then deletes `shop`. `WEB` and `WEB_1` are two objects in it. Each `kube.backup()` stores a
newer backup, and `kube.told` has the messages to the operator.
"""

from dataclasses import replace

import pytest

from etcdctl_remote.errors import UsageError
from tests.simulation.kube_values import Stored
from tests.unit.features.backups.backup_files import flip_bit
from tests.unit.features.recovery.kubernetes.namespaces import BASE, OUTSIDE, SHOP
from tests.unit.features.recovery.kubernetes.shop import WEB, WEB_1, back_up_and_delete


def test_the_newest_sound_backup_with_the_active_namespace_is_named(kube):
    kube.start(*OUTSIDE, *BASE)
    good_backup = kube.backup()
    damaged = kube.backup()
    flip_bit(damaged.path)
    kube.etcd.put(SHOP.but(deleting=True))
    terminating = kube.backup()
    kube.delete_namespace()
    *_, latest = (kube.backup() for _ in range(11))  # eleven backups without the namespace

    for backup, expected in (
        (latest, "has no namespace shop"),
        (terminating, "only while it was being deleted"),
    ):
        with pytest.raises(UsageError, match=expected) as error:
            kube.restore(backup)
        assert error.value.hint.endswith(f"`restore --from {good_backup.name} --namespace shop`")


@pytest.mark.parametrize(("name", "hint"), [("shpo", "similar names: shop"), ("zzz", "check the spelling")])
def test_similar_names_are_suggested_for_a_namespace_that_no_backup_has(kube, name, hint):
    back_up_and_delete(kube)
    with pytest.raises(UsageError) as error:
        kube.restore(kube.backup(), name)
    newer = "What is in no backup may be newer than all of them"
    assert error.value.hint == f"1 backup searched in vain. {newer}. Otherwise, {hint}"


def test_no_similar_names_are_suggested_for_a_namespace_that_was_being_deleted(kube):
    kube.etcd.put(*OUTSIDE, Stored("Namespace", "shop-2"), SHOP.but(deleting=True))
    kube.etcd.compact()
    kube.backup()
    backup = kube.backup()
    with pytest.raises(UsageError) as error:
        kube.restore(backup)
    assert f"{backup.name} has the namespace shop only while it was being deleted" in kube.told
    assert error.value.hint == "1 backup searched in vain"


def test_the_search_says_how_long_it_is_and_its_advice_keeps_the_flags(kube):
    good_backup = back_up_and_delete(kube)
    kube.backup()
    with pytest.raises(UsageError) as error:
        kube.restore(replace(kube.backup(), foreign=True), overwrite=True)
    assert "looking into up to 2 backups, newest first. Ctrl-C is safe" in kube.told
    assert error.value.hint.endswith(
        f"`restore --from {good_backup.name} --namespace shop --foreign --overwrite`"
    )


def test_the_hint_says_when_the_other_backups_are_unreadable(kube):
    flip_bit(back_up_and_delete(kube).path)
    kube.etcd.compact()
    with pytest.raises(UsageError) as error:
        kube.restore(kube.backup())
    assert error.value.hint.startswith("0 backups searched in vain, and 1 could not be read")


def test_a_revision_during_the_deletion_leads_to_the_last_one_before_it(kube):
    kube.start(*OUTSIDE, *BASE, WEB, WEB_1)
    before = kube.etcd.objects
    last_intact = len(kube.etcd.history) - 1  # the current revision
    kube.etcd.put(SHOP.but(deleting=True))
    kube.etcd.control()  # lets the controllers delete its objects
    kube.etcd.put(SHOP.but(deleting=True, finalizers=("a",)))
    kube.delete_namespace()
    with pytest.raises(UsageError) as error:
        kube.restore(len(kube.etcd.history) - 2)  # the previous revision, still terminating
    assert error.value.hint.endswith(f", run `restore --revision {last_intact} --namespace shop`")
    kube.restore(last_intact)
    assert kube.etcd.objects == before
