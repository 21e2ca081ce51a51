"""CAs are replaced in three phases: trust both CAs, issue new leaves, trust only the new CA.

A *leaf* is a node's certificate: each of three nodes has three. A *generation* is one saved set of leaves and of the *CA
bundles* that the members trust. Each phase is an ordinary generation, whose `rotation` names the phase and the `other`
CAs, those that do not sign. `store` begins with its first generation. By default, each port has its own CA.
"""

import itertools
import json
from collections.abc import Callable
from dataclasses import replace
from datetime import datetime, timedelta
from functools import partial
from pathlib import Path

import pytest

from etcdctl_remote.desired.inventory.model import ClusterSpec, PkiSpec
from etcdctl_remote.errors import Refused, UsageError
from etcdctl_remote.pki import rotation
from etcdctl_remote.pki.generation import Generation, State
from etcdctl_remote.pki.profiles import Kind
from etcdctl_remote.pki.renewal import renew_leaves
from etcdctl_remote.pki.rotation import Which
from etcdctl_remote.pki.store import Store

from .stores import NODES, NOW, killed_at

SHARED_CA = PkiSpec(peer_ca="same")


def load_generation(store: Store) -> Generation:
    generation = store.load()
    assert generation is not None
    return generation


def trusts(trusting: Generation, issued: Generation) -> bool:
    """Return whether the CA bundles of `trusting` accept every leaf of `issued`."""
    bundles = {kind: trusting.peer_ca_bundle if kind is Kind.PEER else trusting.ca_bundle for kind in Kind}
    return all(leaf.trusted_by(bundles[kind]) for (_, kind), leaf in issued.leaves.items())


def run_rotation(
    store: Store, cluster: ClusterSpec, which: frozenset[Which] = rotation.BOTH
) -> list[Generation]:
    """Save each phase, and return five generations.

    They are: the old one, trust in both CAs, new leaves, trust in the new CA only, and the finished replacement.
    """
    generations = [load_generation(store)]
    store.save(renew_leaves(rotation.trust_both(generations[0], cluster, NOW, which), cluster, NOW))
    generations.append(load_generation(store))
    while generations[-1].rotation:
        store.save(renew_leaves(rotation.next_ca_state(generations[-1]), cluster, NOW))
        generations.append(load_generation(store))
    return generations


@pytest.mark.parametrize("pki", [PkiSpec(), SHARED_CA])
def test_only_adjacent_rotation_states_trust_each_other(
    cluster: ClusterSpec, store: Store, pki: PkiSpec
) -> None:
    cluster = replace(cluster, pki=pki)
    if pki == SHARED_CA:  # the fixture's store has two CAs, so make another
        store = Store(store.root.parent / "same")
        store.save(store.prepare(cluster, NOW))

    generations = run_rotation(store, cluster)

    before, both, new, only_new, after = generations
    for one, other in itertools.pairwise(generations):
        assert trusts(one, other)
        assert trusts(other, one)
    assert not trusts(before, new)
    assert not trusts(after, both)
    assert both.leaves == before.leaves
    assert not set(new.leaves.values()) & set(both.leaves.values())
    assert after.leaves == only_new.leaves == new.leaves
    assert (after.ca_bundle, after.peer_ca_bundle) == (only_new.ca_bundle, only_new.peer_ca_bundle)
    assert before.token == new.token == after.token
    assert [each.rotation.state if each.rotation else None for each in generations] == [
        None,
        State.TRUST_BOTH,
        State.NEW_LEAVES,
        State.TRUST_NEW,
        None,
    ]


def test_old_and_new_cas_are_known_in_every_rotation_state(cluster: ClusterSpec, store: Store) -> None:
    before, both, new, only_new, after = run_rotation(store, cluster)
    for state in (both, new, only_new):
        assert rotation.old_and_new(state) == (before.authorities, after.authorities)
        assert rotation.ports_being_replaced(state) == rotation.BOTH
    for state in (before, after):
        with pytest.raises(ValueError, match="no CA is being replaced"):
            rotation.old_and_new(state)
        assert rotation.ports_being_replaced(state) == frozenset()
    assert both.authorities == before.authorities
    assert new.authorities == only_new.authorities == after.authorities
    assert new.rotation is not None
    assert new.rotation.other == before.authorities  # `other` is the pair of CAs that does not sign


@pytest.mark.parametrize("which", ["client", "peer"])
def test_rotating_one_ca_leaves_the_other_ca_unchanged(
    cluster: ClusterSpec, store: Store, which: Which
) -> None:
    generations = run_rotation(store, cluster, frozenset((which,)))
    client_bundles = {generation.ca_bundle for generation in generations}
    peer_bundles = {generation.peer_ca_bundle for generation in generations}
    assert len(peer_bundles if which == "client" else client_bundles) == 1
    assert len(client_bundles if which == "client" else peer_bundles) == 3  # old, both, and new

    for node, kind in generations[0].leaves:
        signed_by = "peer" if kind is Kind.PEER else "client"
        serials = {generation.leaves[node, kind].serial for generation in generations}
        assert len(serials) == (2 if signed_by == which else 1)

    assert rotation.ports_being_replaced(generations[1]) == {which}
    assert rotation.ports_being_replaced(generations[2]) == {which}


def test_each_rotation_state_lists_its_changes(cluster: ClusterSpec, store: Store) -> None:
    both = rotation.trust_both(load_generation(store), cluster, NOW)
    assert len(both.change_lines) == 2  # one for each CA
    assert all("(new, trusted in addition to the old one)" in line for line in both.change_lines)

    # Clearing `unsaved_changes` stands in for a save, so that each phase lists only its own changes.
    new = renew_leaves(rotation.next_ca_state(replace(both, unsaved_changes=())), cluster, NOW)
    assert sum("(signs from now on)" in line for line in new.change_lines) == 2
    assert sum("issuer changed: " in line for line in new.change_lines) == 9

    after = renew_leaves(rotation.next_ca_state(replace(new, unsaved_changes=())), cluster, NOW)
    assert all("(no longer trusted)" in line for line in after.change_lines)
    assert len(after.change_lines) == 2
    assert rotation.next_ca_state(replace(after, unsaved_changes=())).change_lines == (
        "the replacement of the CA is done",
    )


def test_advancing_without_a_rotation_is_an_error(store: Store) -> None:
    with pytest.raises(ValueError, match="no CA is being replaced"):
        rotation.next_ca_state(load_generation(store))


@pytest.mark.parametrize(
    "pki", [PkiSpec(ca_days=100, leaf_days=90), replace(SHARED_CA, ca_days=100, leaf_days=90)]
)
def test_expired_cas_are_replaced_at_once(cluster: ClusterSpec, store: Store, pki: PkiSpec) -> None:
    cluster = replace(cluster, pki=pki)
    store = Store(store.root.parent / "short")
    store.save(store.prepare(cluster, NOW))
    before = load_generation(store)
    late = NOW + timedelta(days=101)  # a day after the CAs expire
    assert rotation.expired_ports(before.authorities, late - timedelta(days=2)) == frozenset()
    assert rotation.expired_ports(before.authorities, late) == rotation.BOTH

    store.save(renew_leaves(rotation.replace_at_once(before, cluster, late), cluster, late))

    after = load_generation(store)
    assert not trusts(after, before)
    assert trusts(after, after)
    assert after.rotation is not None
    assert after.rotation.state is State.TRUST_NEW
    assert rotation.next_ca_state(after).rotation is None
    assert after.token == before.token
    assert len(after.leaves) == 9
    assert rotation.expired_ports(after.authorities, late) == frozenset()


def expiring_rotation(
    cluster: ClusterSpec, store: Store, which: Which
) -> tuple[ClusterSpec, Store, datetime]:
    """Return a cluster, its store, and the day after its first CAs expire. The replacement of `which` began on day 50."""
    cluster = replace(cluster, pki=PkiSpec(ca_days=100, leaf_days=90))
    store = Store(store.root.parent / "aging")
    store.save(store.prepare(cluster, NOW))
    begun = NOW + timedelta(days=50)
    both = rotation.trust_both(load_generation(store), cluster, begun, frozenset((which,)))
    store.save(renew_leaves(both, cluster, begun))
    return cluster, store, NOW + timedelta(days=101)


@pytest.mark.parametrize("which", ["client", "peer"])
def test_replacing_expired_cas_reuses_the_ca_of_a_started_rotation(
    cluster: ClusterSpec, store: Store, which: Which
) -> None:
    cluster, store, late = expiring_rotation(cluster, store, which)
    before = load_generation(store)
    assert before.rotation is not None
    store.save(renew_leaves(rotation.replace_at_once(before, cluster, late), cluster, late))
    after = load_generation(store)
    new_ca = {"client": before.rotation.other.client, "peer": before.rotation.other.peer}[which]
    assert new_ca in (after.authorities.client, after.authorities.peer)
    assert rotation.expired_ports(after.authorities, late) == frozenset()
    assert trusts(after, after)
    assert not trusts(after, before)


@pytest.mark.parametrize("which", ["client", "peer"])
def test_valid_ca_is_kept_when_the_other_ca_has_expired(
    cluster: ClusterSpec, store: Store, which: Which
) -> None:
    cluster, store, late = expiring_rotation(cluster, store, which)
    for _ in range(3):  # finish the replacement
        store.save(
            renew_leaves(rotation.next_ca_state(load_generation(store)), cluster, NOW + timedelta(days=51))
        )
    before = load_generation(store)
    other: Which = "peer" if which == "client" else "client"
    assert rotation.expired_ports(before.authorities, late) == {other}
    after = rotation.replace_at_once(before, cluster, late)
    # Only the CA that was replaced in time is kept.
    assert (after.authorities.client == before.authorities.client) is (which == "client")
    assert (after.authorities.peer == before.authorities.peer) is (which == "peer")
    assert sum("(new, used immediately" in line for line in after.change_lines) == 1


def test_rotation_state_round_trips_through_the_store(cluster: ClusterSpec, store: Store) -> None:
    both = rotation.trust_both(load_generation(store), cluster, NOW)
    store.save(both)
    again = load_generation(store)
    assert again.rotation == both.rotation
    assert again.rotation is not None
    assert again.rotation.other.directory == "0002"
    assert (again.ca_bundle, again.peer_ca_bundle) == (both.ca_bundle, both.peer_ca_bundle)
    meta = json.loads((store.root / "current" / "generation.json").read_text())
    assert (meta["signs"], meta["rotation"]) == ("0001", {"state": "trust-both", "other": "0002"})

    # In the second phase, the two CAs swap their roles. "0001" and "0002" are their folders in ca/.
    store.save(renew_leaves(rotation.next_ca_state(again), cluster, NOW))
    meta = json.loads((store.root / "current" / "generation.json").read_text())
    assert (meta["signs"], meta["rotation"]) == ("0002", {"state": "new-leaves", "other": "0001"})
    assert not store.prepare(cluster, NOW).change_lines


def edit_rotation_record(store: Store, change: Callable[[dict[str, object]], None]) -> None:
    path = store.root / "current" / "generation.json"
    meta = json.loads(path.read_text())
    change(meta["rotation"])
    path.write_text(json.dumps(meta))


@pytest.mark.parametrize(
    "change",
    [
        lambda record: record.update(state="trust-nobody"),
        lambda record: record.pop("other"),
        lambda record: record.pop("state"),
    ],
)
def test_a_damaged_rotation_state_is_reported(
    cluster: ClusterSpec, store: Store, change: Callable[[dict[str, object]], None]
) -> None:
    store.save(rotation.trust_both(load_generation(store), cluster, NOW))
    edit_rotation_record(store, change)
    with pytest.raises(UsageError, match=r"generation\.json is damaged"):
        store.load()


def test_missing_cas_of_a_rotation_are_reported(cluster: ClusterSpec, store: Store) -> None:
    store.save(rotation.trust_both(load_generation(store), cluster, NOW))
    edit_rotation_record(store, lambda record: record.update(other="0009"))
    with pytest.raises(UsageError, match=r"ca/0009/ca\.crt is missing"):
        store.load()


def test_former_returns_the_previous_state_which_can_be_saved(cluster: ClusterSpec, store: Store) -> None:
    with pytest.raises(Refused, match="has no earlier certificates"):
        store.require_former()

    # The generations are 0001 (`first`), 0002 (`both`), 0003 (`new`), 0004 (only the new CA) and 0005 (finished).
    first, both, new, *_ = run_rotation(store, cluster)
    back = store.require_former()
    # Generation 0004 is skipped: it has the same certificates as the current one, 0005.
    assert back.change_lines == ("all certificates (back to generation 0003)",)
    assert (back.rotation, dict(back.leaves)) == (new.rotation, dict(new.leaves))

    store.save(back)
    assert (store.root / "current").readlink() == Path("generations/0006")
    assert load_generation(store).rotation == new.rotation
    # A second rollback would return to 0005, in which no CA is being replaced.
    assert store.require_former().rotation is None
    assert dict(first.leaves) == dict(both.leaves)


def test_former_does_not_go_back_past_a_destroy(cluster: ClusterSpec, store: Store) -> None:
    store.save(load_generation(store).with_new_token())
    with pytest.raises(Refused, match="generation 0001 belongs to a cluster that has been destroyed"):
        store.require_former()
    with pytest.raises(Refused, match="has no earlier certificates"):
        Store(store.root.parent / "none").require_former()


def test_rollback_is_refused_after_another_run_changed_the_store(cluster: ClusterSpec, store: Store) -> None:
    store.save(renew_leaves(rotation.trust_both(load_generation(store), cluster, NOW), cluster, NOW))
    back = store.require_former()
    store.save(renew_leaves(rotation.next_ca_state(load_generation(store)), cluster, NOW))
    with pytest.raises(Refused, match="was changed by another run"):
        store.save(back)


@pytest.mark.long
# `begun` is the number of phases that are saved before the one that is killed.
@pytest.mark.parametrize("begun", [0, 1, 2])
def test_killed_save_leaves_the_old_or_the_new_rotation_state(
    cluster: ClusterSpec, store: Store, begun: int
) -> None:
    cluster = replace(cluster, nodes=NODES[:1])
    outcomes = set()
    # Kill the save before its first change of the disk, then before its second, until a run ends by itself.
    for kill_point in itertools.count():
        store = Store(store.root.parent / f"killed-{begun}-{kill_point}")
        store.save(store.prepare(cluster, NOW))
        to_save = rotation.trust_both(load_generation(store), cluster, NOW)
        for _ in range(begun):
            store.save(to_save)
            to_save = renew_leaves(rotation.next_ca_state(load_generation(store)), cluster, NOW)

        was_killed = killed_at(kill_point, partial(store.save, to_save))

        loaded = load_generation(store)
        assert trusts(loaded, loaded)
        assert not store.prepare(cluster, NOW).change_lines
        outcomes.add(loaded.rotation.state if loaded.rotation else None)

        # The replacement can be finished.
        if loaded.rotation is None and begun < 2:  # the killed save has not even begun the replacement
            loaded = rotation.trust_both(loaded, cluster, NOW)
            store.save(loaded)
        while load_generation(store).rotation:
            store.save(renew_leaves(rotation.next_ca_state(load_generation(store)), cluster, NOW))
        assert not list(store.root.rglob(".partial-*"))
        if not was_killed:
            break
    assert len(outcomes) == 2  # some kills have left the old state, and some the new one
