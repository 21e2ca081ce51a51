"""What the certificate store knows of its cluster: its nodes' addresses, and that it has been seen serving (`Formed`).

A *generation* is one saved set of certificates, and the link `current` points to the one in use. `store` has the first
generation of `cluster`; `prepare` computes the next. The *token* identifies the cluster, and `destroy` makes a new one.
"""

import itertools
from collections.abc import Mapping
from dataclasses import replace
from functools import partial
from pathlib import Path

import pytest

from etcdctl_remote.desired.inventory.model import ClusterSpec, NodeSpec, PkiSpec, Version
from etcdctl_remote.errors import Failed, Refused, UsageError
from etcdctl_remote.pki.generation import Formed, Generation
from etcdctl_remote.pki.renewal import refuse_other_nodes
from etcdctl_remote.pki.store import Store

from .stores import NOW, killed_at

SERVED = Formed(cluster_id=0xABC123, seen=NOW)


def nodes(addresses: Mapping[str, str]) -> tuple[NodeSpec, ...]:
    return tuple(NodeSpec(name, name, address=address) for name, address in addresses.items())


@pytest.fixture
def cluster(tmp_path: Path) -> ClusterSpec:
    specs = nodes({"n1": "10.0.0.1", "n2": "10.0.0.2", "n3": "fd00::3"})
    pki = PkiSpec(names=("etcd.example", "10.9.9.9"))
    return ClusterSpec("demo", Version(3, 6, 14), specs, tmp_path / "inventory.yaml", pki=pki)


def load_generation(store: Store) -> Generation:
    generation = store.load()
    assert generation is not None
    return generation


# -- the nodes -------------------------------------------------------------------------------


def test_same_cluster_name_with_other_addresses_is_refused(store: Store, cluster: ClusterSpec) -> None:
    other = replace(cluster, nodes=nodes({"n1": "10.1.0.1", "n2": "10.1.0.2"}))
    with pytest.raises(Refused) as caught:
        store.prepare(other, NOW)
    message = caught.value.message
    assert "n1 (10.0.0.1, " in message
    # A certificate does not say which of its names is the node's address, so `pki.names` are listed too.
    assert "n3 (10.9.9.9, etcd.example, fd00::3)" in message
    assert f"{cluster.source} has none of these addresses. It lists n1 (10.1.0.1), n2 (10.1.0.2)" in message
    assert "another `cluster:` name or put its inventory in its own folder" in caught.value.hint


@pytest.mark.parametrize(
    "addresses",
    [
        pytest.param({"n1": "10.0.0.1", "n2": "10.1.0.2", "n3": "10.1.0.3"}, id="two have moved"),
        pytest.param({"n4": "10.0.0.4", "n2": "10.0.0.2"}, id="other nodes"),
        pytest.param({"renamed": "10.0.0.1"}, id="another name"),
        pytest.param({"n3": "FD00:0::3"}, id="another spelling"),
    ],
)
def test_store_accepts_an_inventory_with_one_address_in_common(
    store: Store, cluster: ClusterSpec, addresses: Mapping[str, str]
) -> None:
    after = store.prepare(replace(cluster, nodes=nodes(addresses)), NOW)
    assert (after.token, after.ca_bundle) == (load_generation(store).token, load_generation(store).ca_bundle)


def test_old_addresses_are_refused_once_all_nodes_have_moved(store: Store, cluster: ClusterSpec) -> None:
    # The nodes move in two steps, so that each inventory has one address in common with the previous one.
    for addresses in (
        {"n1": "10.0.0.1", "n2": "10.1.0.2", "n3": "10.1.0.3"},
        {"n1": "10.1.0.1", "n2": "10.1.0.2", "n3": "10.1.0.3"},
    ):
        store.save(store.prepare(replace(cluster, nodes=nodes(addresses)), NOW))
    with pytest.raises(Refused, match="belongs to a cluster on n1"):
        store.prepare(cluster, NOW)


def test_advertised_addresses_are_compared_not_bind_addresses(store: Store, cluster: ClusterSpec) -> None:
    """Behind two NATs, the same private address can be two hosts. An additional name does not count as an address."""
    behind_nat = replace(nodes({"n1": "10.0.0.1"})[0], advertise="198.51.100.1", names=("n1",))
    with pytest.raises(Refused, match=r"It lists n1 \(198\.51\.100\.1\)"):
        store.prepare(replace(cluster, nodes=(behind_nat,)), NOW)
    advertises_known_address = replace(behind_nat, address="192.168.0.1", advertise="10.0.0.1")
    assert (
        store.prepare(replace(cluster, nodes=(advertises_known_address,)), NOW).token
        == load_generation(store).token
    )


def test_nodes_advertised_by_name_match_the_store(store: Store, cluster: ClusterSpec) -> None:
    named = replace(cluster, nodes=tuple(replace(node, advertise=node.name) for node in cluster.nodes))
    store.save(store.prepare(named, NOW, replacing=True))
    assert store.prepare(named, NOW).unsaved_changes == ()


def test_unresolved_interface_address_is_not_a_mismatch(store: Store, cluster: ClusterSpec) -> None:
    # The nodes name an interface, whose address has not been read from the hosts yet.
    unread = tuple(replace(node, address=None, interface="eth1") for node in cluster.nodes)
    refuse_other_nodes(load_generation(store), replace(cluster, nodes=unread))
    moved = NodeSpec("n1", "n1", address="10.1.0.1")
    with pytest.raises(Refused):
        refuse_other_nodes(load_generation(store), replace(cluster, nodes=(moved, *unread[1:])))


def test_store_accepts_other_hosts_after_destroy(store: Store, cluster: ClusterSpec) -> None:
    store.save(load_generation(store).with_new_token())  # as `destroy` does
    other = replace(cluster, nodes=nodes({"n1": "10.1.0.1"}))
    store.save(store.prepare(other, NOW))
    assert store.prepare(other, NOW).unsaved_changes == ()
    with pytest.raises(Refused):
        store.prepare(cluster, NOW)


# -- the record that the cluster has served --------------------------------------------------


def test_a_cluster_that_served_is_remembered_once(store: Store, cluster: ClusterSpec) -> None:
    assert load_generation(store).formed is None
    store.record_formed(load_generation(store).token, SERVED)
    store.record_formed(load_generation(store).token, replace(SERVED, seen=NOW.replace(year=2031)))
    assert load_generation(store).formed == SERVED
    assert str(SERVED) == "cluster abc123, seen running on 2030-05-17"
    store.save(store.prepare(replace(cluster, pki=PkiSpec(names=("more.example",))), NOW))
    assert load_generation(store).formed == SERVED
    assert store.prepare(cluster, NOW).formed == SERVED


def test_relinking_the_old_generation_restores_token_and_cluster_record(store: Store) -> None:
    before = load_generation(store)
    store.record_formed(before.token, SERVED)
    store.save(load_generation(store).with_new_token())
    assert load_generation(store).formed is None
    (store.root / "current").unlink()
    (store.root / "current").symlink_to("generations/0001")
    assert (load_generation(store).token, load_generation(store).formed) == (before.token, SERVED)


def test_first_destroy_can_be_undone_after_a_second_one(store: Store, cluster: ClusterSpec) -> None:
    token = load_generation(store).token
    store.save(load_generation(store).with_new_token())
    store.save(store.prepare(cluster, NOW))
    store.save(load_generation(store).with_new_token())
    (store.root / "current").unlink()
    (store.root / "current").symlink_to("generations/0001")
    assert load_generation(store).token == token
    assert load_generation(store).leaves


def test_killed_write_of_the_cluster_record_is_all_or_nothing(store: Store, cluster: ClusterSpec) -> None:
    # Kill the write before its first change of the disk, then before its second, until a run ends by itself.
    for kill_point in itertools.count():
        store.save(load_generation(store).with_new_token())
        token = load_generation(store).token
        was_killed = killed_at(kill_point, partial(store.record_formed, token, SERVED))
        assert load_generation(store).formed in (None, SERVED)
        store.record_formed(token, SERVED)
        assert load_generation(store).formed == SERVED
        store.save(store.prepare(cluster, NOW))
        # That save has removed the temporary files of the killed write.
        assert not list(store.root.rglob(".partial-*")), kill_point
        if not was_killed:
            break
    assert kill_point > 5  # the loop has really killed it at several places


@pytest.mark.parametrize("content", ["", "{}", "[]", '{"cluster_id": "xyz", "seen": "2030-05-17"}'])
def test_damaged_cluster_record_is_a_usage_error(store: Store, content: str) -> None:
    """Treating the record as missing would make the cluster count as a new one."""
    store.record_formed(load_generation(store).token, SERVED)
    path = store.root / "formed" / load_generation(store).token / "cluster.json"
    path.write_text(content)
    with pytest.raises(UsageError, match=r"cluster\.json is damaged") as caught:
        store.load()
    assert str(path) in caught.value.message


def test_unwritable_cluster_record_fails_with_the_path(store: Store) -> None:
    token = load_generation(store).token
    (store.root / "formed").write_text("in the way")
    with pytest.raises(Failed, match=f"{store.root}/formed"):
        store.record_formed(token, SERVED)
