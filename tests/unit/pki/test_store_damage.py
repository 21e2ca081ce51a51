"""A damaged, moved or unwritable store is reported, and never silently worked around.

`store` has certificates for n1 to n3. Its CAs are in ca/0001. The link `current` points to generations/0001, which has a
folder of *leaves* (certificates) for each node, the *bundles* of trusted CAs, and the *meta* file generation.json.
"""

import errno
import json
import os
import shlex
import shutil
import subprocess
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

import pytest

from etcdctl_remote.desired.inventory.model import ClusterSpec, PkiSpec
from etcdctl_remote.errors import Failed, Problem, Refused, UsageError
from etcdctl_remote.pki.store import Store

from .stores import NOW, before_each_change, contents


def _delete(name: str) -> Callable[[Path], None]:
    return lambda root: (root / name).unlink()


def _write(name: str, content: bytes) -> Callable[[Path], None]:
    def act(root: Path) -> None:
        (root / name).write_bytes(content)

    return act


def _overwrite_ca_key_with_peer_ca_key(root: Path) -> None:
    shutil.copy(root / "ca/0001/peer-ca.key", root / "ca/0001/ca.key")


def _replace_ca_with_leaf(root: Path) -> None:
    for suffix in ("crt", "key"):
        shutil.copy(root / f"current/n1/server.{suffix}", root / f"ca/0001/ca.{suffix}")


def _set_newer_format(root: Path) -> None:
    meta = root / "current/generation.json"
    meta.write_text(json.dumps({**json.loads(meta.read_text()), "format": 99}))


def _delete_current_generation(root: Path) -> None:
    shutil.rmtree(root / "generations/0001")


def _unlink_with_two_generations(root: Path) -> None:
    shutil.copytree(root / "generations/0001", root / "generations/0002")
    (root / "current").unlink()


# For each kind of damage: what causes it, and a part of the expected message.
DAMAGE = {
    "leaf without key": (_delete("current/n1/peer.key"), "n1/peer.key is missing"),
    "key without leaf": (_delete("current/n1/peer.crt"), "n1/peer.crt is missing"),
    "garbled leaf": (_write("current/n2/server.crt", b"zzz"), "n2/server.crt or its key cannot be read"),
    "garbled key": (_write("current/n2/server.key", b"zzz"), "n2/server.crt or its key cannot be read"),
    "empty CA": (_write("ca/0001/ca.crt", b""), "ca/0001/ca.crt or its key cannot be read"),
    "garbled CA key": (_write("ca/0001/peer-ca.key", b"zzz"), "peer-ca.crt or its key cannot be read"),
    "CA without certificate": (_delete("ca/0001/ca.crt"), "ca/0001/ca.crt is missing"),
    "peer CA without certificate": (_delete("ca/0001/peer-ca.crt"), "ca/0001/peer-ca.crt is missing"),
    "foreign CA key": (_overwrite_ca_key_with_peer_ca_key, "ca.key is not the key of ca.crt"),
    "leaf as CA": (_replace_ca_with_leaf, "ca.crt is not a CA certificate"),
    "no bundle": (_delete("current/peer-ca.crt"), "peer-ca.crt is missing"),
    "foreign bundle": (_write("current/ca.crt", b"zzz"), "ca.crt lacks the signing CA"),
    "no meta": (_delete("current/generation.json"), "generation.json is missing"),
    "garbled meta": (_write("current/generation.json", b"{"), "generation.json is damaged"),
    "binary meta": (_write("current/generation.json", b"\xff\xfe"), "generation.json is damaged"),
    "meta of another shape": (_write("current/generation.json", b"[]"), "generation.json is damaged"),
    "newer format": (_set_newer_format, "has format 99"),
    "dangling link": (_delete_current_generation, "points to generations/0001, which does not exist"),
    "no link, two states": (_unlink_with_two_generations, "the link `current` is missing"),
}


@pytest.mark.parametrize("damage", DAMAGE)
def test_damage_is_named_with_file_and_fix_and_nothing_is_repaired(
    store: Store, cluster: ClusterSpec, damage: str
) -> None:
    act, message = DAMAGE[damage]
    act(store.root)
    before = contents(store.root)
    with pytest.raises(UsageError) as caught:
        store.prepare(cluster, NOW)
    assert message in caught.value.message
    assert str(store.root) in caught.value.message
    assert caught.value.hint
    assert contents(store.root) == before


@pytest.mark.parametrize("file", ["ca/0001/ca.key", "ca/0001/peer-ca.key", "current/n1/server.key"])
def test_a_key_open_to_others_is_refused(store: Store, cluster: ClusterSpec, file: str) -> None:
    """OpenSSH refuses such keys too. The advised command must fix all open keys, not only the one that was named."""
    before = store.prepare(cluster, NOW)
    (store.root / file).chmod(0o640)
    with pytest.raises(UsageError, match=r"accessible to other users \(mode 0640\)") as caught:
        store.prepare(cluster, NOW)
    assert caught.value.hint == f"chmod -R go= {shlex.quote(str(store.root))}"
    for key in store.root.glob("**/*.key"):
        key.chmod(0o640)
    subprocess.run(["sh", "-c", caught.value.hint], check=True)
    assert store.prepare(cluster, NOW) == before


def test_missing_ca_key_is_an_error_only_when_signing(store: Store, cluster: ClusterSpec) -> None:
    (store.root / "ca/0001/ca.key").unlink()
    assert store.prepare(cluster, NOW).unsaved_changes == ()
    with pytest.raises(Refused, match=r"ca/0001/ca\.key is missing") as caught:
        store.prepare(replace(cluster, pki=PkiSpec(names=("x.example",))), NOW)
    assert "backup" in caught.value.hint


def test_a_lost_generation_is_issued_by_the_old_ca(store: Store, cluster: ClusterSpec) -> None:
    before = store.load()
    shutil.rmtree(store.root / "generations")
    (store.root / "current").unlink()
    after = store.prepare(cluster, NOW)
    assert before is not None
    assert after.ca_bundle == before.ca_bundle
    assert len(after.change_lines) == 9  # three leaves for each of three nodes, and no CA


def test_a_store_copied_without_its_link_is_read(store: Store, cluster: ClusterSpec) -> None:
    """With a single generation, the current one is unambiguous. The next save creates the link again."""
    before = store.prepare(cluster, NOW)
    (store.root / "current").unlink()
    after = store.prepare(cluster, NOW)
    assert after.unsaved_changes == ()
    assert after.token == before.token
    store.save(after)
    assert (store.root / "current").readlink() == Path("generations/0001")


def test_deleted_leaf_certificate_and_key_are_reissued(store: Store, cluster: ClusterSpec) -> None:
    """The hint for a broken certificate or key tells the operator to delete both."""
    for path in store.root.glob("generations/0001/n1/peer.*"):
        path.unlink()
    assert store.prepare(cluster, NOW).change_lines == ("peer certificate for n1 (new)",)


def test_file_in_place_of_the_certs_folder_is_reported(cluster: ClusterSpec) -> None:
    (cluster.source.parent / "certs").write_text("not a directory")
    store = Store.beside(cluster)
    with pytest.raises(Problem) as caught:
        store.save(store.prepare(cluster, NOW))
    assert "certs" in caught.value.message


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can become the other user of this test")
def test_store_of_another_user_is_reported_with_a_chown_hint(store: Store, cluster: ClusterSpec) -> None:
    """This happens after one run with sudo. The error advises `chown`, without a traceback."""
    os.seteuid(65534)  # nobody
    try:
        with pytest.raises(UsageError) as caught:
            store.prepare(cluster, NOW)
    finally:
        os.seteuid(0)
    message = str(caught.value)
    assert "cannot be read: Permission denied" in message
    assert "chown" in message


def test_a_full_disk_leaves_the_old_state(store: Store, cluster: ClusterSpec) -> None:
    def fill_disk(change: str) -> None:
        """Fail the first write of a file for n2. `change` describes a system call, such as "write PATH"."""
        if change.startswith("write") and "n2" in change:
            raise OSError(errno.ENOSPC, "No space left on device", change)

    desired = replace(cluster, pki=PkiSpec(names=("x.example",)))
    with pytest.raises(Failed, match="No space left on device") as failure, before_each_change(fill_disk):
        store.save(store.prepare(desired, NOW))
    # The store also writes after the members have switched, so it cannot say which certificates are in use.
    assert failure.value.hint == "fix the disk problem, then run the task again: it does what is left"
    assert store.prepare(cluster, NOW).unsaved_changes == ()
    store.save(store.prepare(desired, NOW))
    assert not list(store.root.rglob(".partial-*"))
