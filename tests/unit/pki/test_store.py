"""What the store keeps, when it issues certificates, and how it reports damage.

A *generation* is one saved set of certificates, and the link `current` points to the one in use. `prepare` computes the
next without writing, and its `change_lines` say what is new. `store` begins with a first generation for three nodes, each
with three *leaves* (server, peer, client) of 365 days. The *token* identifies the cluster; `destroy` makes a new one.
"""

import os
import re
import sys
from collections import Counter
from collections.abc import Callable
from dataclasses import replace
from datetime import timedelta
from pathlib import Path

import pytest

from etcdctl_remote.desired.inventory.model import ClusterSpec, NodeSpec, PkiSpec
from etcdctl_remote.errors import Refused, UsageError
from etcdctl_remote.pki import authority, csr
from etcdctl_remote.pki.authority import new_key
from etcdctl_remote.pki.generation import Due
from etcdctl_remote.pki.profiles import Kind
from etcdctl_remote.pki.store import KEPT, Store
from etcdctl_remote.values.secret import Secret

from .stores import NODES, NOW, before_each_change, contents


def test_first_prepare_issues_and_lists_all_certificates(cluster: ClusterSpec) -> None:
    generation = Store.beside(cluster).prepare(cluster, NOW)
    assert re.fullmatch(
        r"CA 'demo etcd CA \w{8}' \(new, valid until 2040-05-14\)", generation.change_lines[0]
    )
    assert re.fullmatch(
        r"CA 'demo etcd peer CA \w{8}' \(new, valid until 2040-05-14\)", generation.change_lines[1]
    )
    assert generation.change_lines[2:5] == (
        "server certificate for n1 (new)",
        "peer certificate for n1 (new)",
        "client certificate for n1 (new)",
    )
    assert len(generation.change_lines) == 11  # two CAs, and three leaves for each of three nodes
    assert list(cluster.source.parent.iterdir()) == []  # nothing was written


def test_saved_generation_loads_unchanged(cluster: ClusterSpec) -> None:
    store = Store.beside(cluster)
    prepared = store.prepare(cluster, NOW)
    store.save(prepared)
    loaded = store.load()
    assert loaded is not None
    assert (loaded.token, loaded.ca_bundle, loaded.peer_ca_bundle) == (
        prepared.token,
        prepared.ca_bundle,
        prepared.peer_ca_bundle,
    )
    for node in NODES:
        assert loaded.node_files(node.name) == prepared.node_files(node.name)


def test_second_prepare_issues_and_writes_nothing(store: Store, cluster: ClusterSpec) -> None:
    before = contents(store.root)
    again = store.prepare(cluster, NOW + timedelta(days=200))
    assert again.unsaved_changes == ()
    store.save(again)
    assert contents(store.root) == before


def test_preparing_touches_nothing(store: Store, cluster: ClusterSpec) -> None:
    def stamps() -> dict[Path, int]:
        return {path: path.lstat().st_mtime_ns for path in (store.root, *store.root.rglob("*"))}

    before = stamps()
    assert store.prepare(replace(cluster, pki=PkiSpec(key="ecdsa-p384")), NOW).change_lines
    assert stamps() == before


def test_a_node_gets_exactly_its_files(store: Store, cluster: ClusterSpec) -> None:
    """The names are those of etcdadm and kubeadm; keys, and nothing but keys, are secret."""
    files = store.prepare(cluster, NOW).node_files("n2")
    stems = ("server", "peer", "etcdctl")
    keys = {f"{stem}.key" for stem in stems}
    assert set(files) == {"ca.crt", "peer-ca.crt", *keys, *(f"{stem}.crt" for stem in stems)}
    assert {name for name, content in files.items() if isinstance(content, Secret)} == keys


def test_no_ca_key_ever_goes_to_a_node(store: Store, cluster: ClusterSpec) -> None:
    generation = store.prepare(cluster, NOW)
    ca_keys = [path.read_bytes() for path in store.root.glob("ca/*/*.key")]
    assert len(ca_keys) == 2
    shipped = {
        node.name: b"".join(
            content.reveal if isinstance(content, Secret) else content
            for content in generation.node_files(node.name).values()
        )
        for node in NODES
    }

    for key in ca_keys:
        body = key.split(b"-----")[2].strip()  # between the BEGIN and END lines
        assert not any(body in data for data in shipped.values())

    # A node gets only its own keys.
    assert shipped["n1"].count(b"PRIVATE KEY-----") == 2 * 3  # the BEGIN and END lines of its three keys
    own = generation.client("n1").key_pem.reveal
    assert own in shipped["n1"]
    assert own not in shipped["n2"]


def test_changed_names_renew_exactly_the_leaves_concerned(store: Store, cluster: ClusterSpec) -> None:
    changed = replace(NODES[1], names=("n2.example",))
    later = replace(cluster, nodes=(NODES[0], changed, NODES[2]))
    before = store.prepare(cluster, NOW)
    after = store.prepare(later, NOW)
    assert after.change_lines == (
        "server certificate for n2 (names changed: +n2.example)",
        "peer certificate for n2 (names changed: +n2.example)",
    )
    renewed = {key for key in before.leaves if before.leaves[key].serial != after.leaves[key].serial}
    assert renewed == {("n2", Kind.SERVER), ("n2", Kind.PEER)}
    store.save(after)
    assert store.prepare(later, NOW).unsaved_changes == ()


def test_a_new_node_is_signed_by_the_existing_ca(store: Store, cluster: ClusterSpec) -> None:
    before = store.load()
    bigger = replace(cluster, nodes=(*NODES, NodeSpec("n4", "n4", address="10.0.0.4")))
    after = store.prepare(bigger, NOW)
    assert before is not None
    assert [line.split(" (")[0] for line in after.change_lines] == [
        f"{kind.value} certificate for n4" for kind in Kind
    ]
    assert (after.token, after.ca_bundle) == (before.token, before.ca_bundle)
    assert after.authorities.peer.has_signed(after.leaf("n4", Kind.PEER).certificate)


def test_removing_a_node_issues_no_certificates(store: Store, cluster: ClusterSpec) -> None:
    smaller = replace(cluster, nodes=NODES[:2])
    assert store.prepare(smaller, NOW).unsaved_changes == ()
    # The removed node's files go with the next generation.
    store.save(store.prepare(replace(smaller, pki=PkiSpec(names=("x.example",))), NOW))
    assert sorted(path.name for path in (store.root / "current").iterdir() if path.is_dir()) == ["n1", "n2"]


def test_only_the_selected_kinds_and_nodes_are_renewed(store: Store, cluster: ClusterSpec) -> None:
    later = replace(cluster, pki=PkiSpec(names=("x.example",)))
    after = store.prepare(later, NOW, Due(kinds=(Kind.PEER,), only=["n3"]))
    assert after.change_lines == ("peer certificate for n3 (names changed: +x.example)",)
    assert set(after.credentials) == {(node.name, kind) for node in NODES for kind in Kind}


def test_a_leaf_never_issued_is_refused_by_name(cluster: ClusterSpec) -> None:
    generation = Store.beside(cluster).prepare(cluster, NOW, Due(only=["n1"]))
    with pytest.raises(Refused, match="no server certificate for n2"):
        generation.node_files("n2")


def test_expired_leaves_are_replaced_and_expiring_ones_on_demand(store: Store, cluster: ClusterSpec) -> None:
    late = NOW + timedelta(days=360)
    assert store.prepare(cluster, late).unsaved_changes == ()
    assert len(store.prepare(cluster, late, Due(within=timedelta(days=30))).change_lines) == 9
    expired = store.prepare(cluster, NOW + timedelta(days=366)).change_lines
    assert expired[0] == "server certificate for n1 (expired on 2031-05-17)"


def test_leaf_shortened_to_the_ca_expiry_is_reported(store: Store, cluster: ClusterSpec) -> None:
    # The CA is valid for 3650 days, so it has only 150 left.
    line = store.prepare(cluster, NOW + timedelta(days=3500)).change_lines[0]
    assert line.endswith("(expired on 2031-05-17; valid only until 2040-05-14, when its CA expires)")


def test_expired_ca_is_refused_with_a_hint_to_rotate(store: Store, cluster: ClusterSpec) -> None:
    with pytest.raises(Refused, match=r"expired on 2040-05-14") as caught:
        store.prepare(cluster, NOW + timedelta(days=3651))
    assert "rotate-certs --ca" in caught.value.hint


@pytest.mark.parametrize(("first", "then"), [("separate", "same"), ("same", "separate")])
def test_the_peer_ca_of_a_cluster_cannot_be_switched(cluster: ClusterSpec, first: str, then: str) -> None:
    """Running members would not trust the other CA."""
    specs = {"separate": PkiSpec(peer_ca="separate"), "same": PkiSpec(peer_ca="same")}
    store = Store.beside(cluster)
    store.save(store.prepare(replace(cluster, pki=specs[first]), NOW))
    with pytest.raises(Refused, match=f"created with `peer_ca: {first}`"):
        store.prepare(replace(cluster, pki=specs[then]), NOW)


def test_a_new_token_is_a_change_and_keeps_the_cas(store: Store, cluster: ClusterSpec) -> None:
    before = store.prepare(cluster, NOW)
    store.save(before.with_new_token())
    loaded = store.load()
    after = store.prepare(cluster, NOW)
    assert loaded is not None
    assert (loaded.credentials, loaded.leaves) == ({}, {})  # a new token drops all leaves
    assert loaded.token == after.token != before.token
    assert after.node_files("n1")["peer-ca.crt"] == before.node_files("n1")["peer-ca.crt"]
    assert len(after.change_lines) == 9


def test_only_the_last_four_generations_are_kept(store: Store, cluster: ClusterSpec) -> None:
    for number in range(5):  # generations 0002 to 0006
        store.save(store.prepare(replace(cluster, pki=PkiSpec(names=(f"x{number}.example",))), NOW))
    names = sorted(path.name for path in (store.root / "generations").iterdir())
    assert names == ["0003", "0004", "0005", "0006"]
    assert len(names) == KEPT
    assert (store.root / "current").readlink() == Path("generations/0006")


def test_a_state_that_another_run_changed_is_refused(store: Store, cluster: ClusterSpec) -> None:
    desired = replace(cluster, pki=PkiSpec(names=("x.example",)))
    one = store.prepare(desired, NOW)
    two = store.prepare(desired, NOW)
    store.save(one)
    with pytest.raises(Refused, match="changed by another run"):
        store.save(two)
    assert store.prepare(desired, NOW).node_files("n1") == one.node_files("n1")


@pytest.mark.parametrize("umask", [0o000, 0o022, 0o077, 0o277])
def test_files_are_private_whatever_the_umask(cluster: ClusterSpec, umask: int) -> None:
    store = Store.beside(cluster)
    before = os.umask(umask)
    try:
        store.save(store.prepare(cluster, NOW))
    finally:
        os.umask(before)
    for path in (store.root.parent, store.root, *store.root.rglob("*")):
        if not path.is_symlink():
            assert path.stat().st_mode & 0o777 == (0o700 if path.is_dir() else 0o600), path


def test_no_file_is_accessible_to_others_during_a_save(cluster: ClusterSpec) -> None:
    exposed: list[Path] = []

    def find_exposed_files(_: str) -> None:
        """Note the files that others could access. This runs before each change of the disk."""
        for path in cluster.source.parent.rglob("*"):
            try:
                mode = path.lstat().st_mode
            except FileNotFoundError:
                continue
            if path.is_file() and mode & 0o077:
                exposed.append(path)

    store = Store.beside(cluster)
    before = os.umask(0)
    try:
        with before_each_change(find_exposed_files):
            store.save(store.prepare(cluster, NOW))
    finally:
        os.umask(before)
    assert exposed == []


def test_files_are_synced_before_the_current_link_is_switched(cluster: ClusterSpec) -> None:
    log: list[str] = []
    root = Store.beside(cluster).root
    store = Store(root)
    # The log gets lines such as "write PATH", "mkdir PATH", "fsync PATH" and "rename OLD NEW".
    with before_each_change(log.append):
        store.save(store.prepare(cluster, NOW))

    written = {str(root / line.removeprefix("write ")) for line in log if line.startswith("write ")}
    switch_at = max(
        number for number, line in enumerate(log) if line == f"rename {root}/.partial-current {root}/current"
    )
    synced = {line.removeprefix("fsync ") for line in log[:switch_at] if line.startswith("fsync ")}
    folders = {line.removeprefix("mkdir ") for line in log if line.startswith("mkdir ")}

    # .gitignore; two CAs with their keys; generation.json and two bundles; .crt, .key and .csr of nine leaves.
    assert len(written) == 1 + 4 + 3 + 27
    # Before the switch, every file and temporary folder is synced, and so are their parents. The switch is synced next.
    assert written | {path for path in folders if ".partial-" in path} <= synced
    assert {f"{root}/ca", f"{root}/generations", str(root)} <= synced
    assert log[switch_at + 1] == f"fsync {root}"


@pytest.mark.parametrize("name", ["../n1", "a/b", ".hidden", "ca.crt"])
def test_node_name_that_is_unsafe_as_a_path_is_refused(cluster: ClusterSpec, name: str) -> None:
    store = Store.beside(cluster)
    generation = store.prepare(replace(cluster, nodes=(replace(NODES[0], name=name),)), NOW)
    with pytest.raises(UsageError, match="cannot be used as a folder name"):
        store.save(generation)
    assert not store.root.exists()


def count_calls(act: Callable[[], object]) -> int:
    """Count the function calls of an action, as a measure of its cost that does not depend on the machine."""
    kinds = Counter[str]()
    act()  # warm up whatever is done only once in a process
    sys.setprofile(lambda frame, kind, arg: kinds.update([kind]))
    try:
        act()
    finally:
        sys.setprofile(None)
    return kinds["call"] + kinds["c_call"]


def test_preparing_three_nodes_stays_within_the_call_budget(
    store: Store, cluster: ClusterSpec, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The budgets are about twice what was measured.

    Making two CAs and nine leaves took 7400 calls and 11 keys (8 ms). An unchanged store took 3600 calls and no key (4 ms).
    """
    new_keys = list[str]()

    def recording_new_key(kind):
        new_keys.append(kind)
        return new_key(kind)

    for module in (authority, csr):
        monkeypatch.setattr(module, "new_key", recording_new_key)

    fresh = Store(store.root.with_name("fresh"))
    assert count_calls(lambda: fresh.prepare(cluster, NOW)) < 15_000
    assert new_keys == ["ecdsa-p256"] * 11 * 2  # 11 keys, and `count_calls` runs the action twice
    assert count_calls(lambda: store.prepare(cluster, NOW)) < 7_500
    assert len(new_keys) == 11 * 2  # no further key
