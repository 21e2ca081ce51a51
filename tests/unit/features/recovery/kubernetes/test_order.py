"""The order in which Kubernetes objects are written, tested on generated namespaces.

Kubernetes deletes an object whose owner it cannot find, so owners come first. Objects are written in phases by their
kind. A batch is one transaction, and a wave is a run of batches without a pause. `BASE` is the namespace `SHOP` with its
two default objects, and an object's `home` is its namespace, if it has one.
"""

from hypothesis import given
from hypothesis import strategies as st

from etcdctl_remote.features.recovery.kubernetes.objects import read_objects
from etcdctl_remote.features.recovery.kubernetes.order import waves
from etcdctl_remote.observed.data.keys import KeyValue
from etcdctl_remote.plan.steps.keys import KEYS, fits
from tests.simulation.kube_values import Stored, claim_and_volume, definition, service
from tests.unit.features.recovery.kubernetes.namespaces import BASE, SHOP, generated_objects


def in_waves(objects, others=()):
    """Return the keys in their order: a list of waves, each a list of transactions. A pause separates the waves.

    `others` are keys that are no Kubernetes objects.
    """
    all_entries = [each.entry for each in objects] + list(others)
    entries = {entry.key: entry for entry in all_entries}
    entry_waves = waves(entries, read_objects(entries.values()))
    return [[[entry.key for entry in batch] for batch in wave] for wave in entry_waves]


def in_batches(objects, others=()):
    return [batch for wave in in_waves(objects, others) for batch in wave]


def transaction_of(objects):
    """Return the number of the transaction that writes each key."""
    return {key: number for number, batch in enumerate(in_batches(objects)) for key in batch}


def test_the_phases_follow_each_other():
    web = Stored("Deployment", "web")
    widget = Stored("Widget", "z")
    claim, volume = claim_and_volume("data")
    phases = [
        [definition(), *BASE, Stored("ServiceAccount", "builder")],
        [claim, service("web", ip="10.96.0.9"), Stored("Endpoints", "web")],
        [volume],
        [Stored("ConfigMap", "b"), widget, Stored("ConfigMap", "a", owners=(widget,))],
        [Stored("Secret", "web", encrypted="key1")],
        [web, Stored("ReplicaSet", "web-1", owners=(web,))],
    ]
    in_wrong_order = [each for phase in reversed(phases) for each in phase]
    batches = in_batches(in_wrong_order, others=[KeyValue(b"/z", b"")])

    # The key that is no object comes first, and then one transaction for each phase.
    keys_by_phase = [{each.key for each in phase} for phase in phases]
    assert [set(batch) for batch in batches] == [{b"/z"}, *keys_by_phase]


@given(generated_objects(encrypted=st.just("")))
def test_no_object_is_written_before_its_owners_or_its_namespace(objects):
    claim, volume = claim_and_volume("data", owners=tuple(objects[-1:]))
    objects = [*objects, claim, volume]
    flat = [key for batch in in_batches(objects) for key in batch]
    assert sorted(flat) == sorted(each.key for each in objects)
    place = {key: number for number, key in enumerate(flat)}
    assert place[claim.key] < place[volume.key]
    for each in objects:
        needed = [*each.owners, *([SHOP] if each.home else [])]
        assert all(place[other.key] < place[each.key] for other in needed)


@given(generated_objects(encrypted=st.just("")))
def test_only_an_owner_with_an_owner_is_followed_by_a_pause(objects):
    wave_of = {
        key: number for number, batches in enumerate(in_waves(objects)) for batch in batches for key in batch
    }
    for each in objects:
        # An object may share the wave of its owner, unless that owner has an owner too.
        earliest_waves = [wave_of[owner.key] + (1 if owner.owners else 0) for owner in each.owners]
        after_owners = max(earliest_waves, default=0)
        if each.kind == "Endpoints":
            assert wave_of[each.key] == wave_of[each.but(kind="Service").key]
        else:
            assert wave_of[each.key] == after_owners


@given(st.lists(st.integers(0, 20), max_size=12), st.integers(0, 20_000))
def test_a_workload_shares_a_transaction_with_its_replica_sets_within_the_limits(replica_set_counts, size):
    objects = []
    for name, count in enumerate(replica_set_counts):
        owner = Stored("Deployment", f"d{name}", body={"padding": "x" * size})
        objects.append(owner)
        objects += [
            owner.but(kind="ReplicaSet", name=f"d{name}-{old}", owners=(owner,)) for old in range(count)
        ]
    transaction = transaction_of(objects)
    assert all(transaction[each.key] == transaction[owner.key] for each in objects for owner in each.owners)
    entries = {each.key: each.entry for each in objects}
    assert all(fits([entries[key] for key in batch]) for batch in in_batches(objects))


def test_default_objects_are_written_right_after_their_namespace_despite_many_accounts():
    # `KEYS` is the usual limit of keys in one transaction.
    (batch,) = in_batches([*(Stored("ServiceAccount", f"a{number}") for number in range(3 * KEYS)), *BASE])
    assert set(batch[:3]) == {each.key for each in BASE}


def test_an_encrypted_owner_is_known_by_its_name_and_its_resource():
    """Its UID cannot be read. The Tenant has the same name, but is another resource, so `b` does not wait for the Secret."""
    secret = Stored("Secret", "web", encrypted="key1")
    of_secret = Stored("ConfigMap", "a", owners=(secret,))
    of_another_kind = Stored("ConfigMap", "b", owners=(Stored("Tenant", "web"),))
    assert in_batches([secret, of_secret, of_another_kind]) == [
        [of_another_kind.key],
        [secret.key, of_secret.key],
    ]


@given(st.lists(st.lists(st.integers(0, 5), max_size=3), min_size=6, max_size=6))
def test_owners_in_cycles_lose_no_object(owners):
    """`owners` has, for each of six objects, the numbers of its owners. These may form any cycles."""
    plain = [Stored("ConfigMap", str(number)) for number in range(6)]
    objects = [
        each.but(owners=tuple(plain[n] for n in indexes)) for each, indexes in zip(plain, owners, strict=True)
    ]
    assert sorted(key for batch in in_batches(objects) for key in batch) == [each.key for each in plain]


def test_a_long_chain_of_owners_needs_no_recursion():
    plain = [Stored("Widget", str(number)) for number in range(1500)]
    # Each object is owned by the next one.
    chain = [each.but(owners=(owner,)) for owner, each in zip(plain[1:], plain, strict=False)]
    assert [key for batch in in_batches(chain) for key in batch] == [each.key for each in reversed(chain)]
