"""Operators' folders update their certificate stores from the shared location, `pki.shared`.

An `OperatorFolder` is one operator's inventory and certificate store. A change puts an encrypted copy of the store into
the shared location, here disk/shared, and names that file in the *change record* on each host. `session()` begins a task:
it catches up from that file, and refuses a store that is still an old copy. `unchecked_session()` does neither.
`recording_change()` is a task that writes the record. Renaming `disk` takes the shared location down.
"""

import hashlib
from dataclasses import replace
from datetime import UTC, datetime

import pytest
from cryptography.hazmat.primitives import serialization as keys
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

from etcdctl_remote.engine.session.task_policy import ClientUpdate, TaskPolicy
from etcdctl_remote.errors import Refused, UsageError
from etcdctl_remote.features.certificates.issue import issue
from etcdctl_remote.features.team.ca_keys import NOT_LOCKED_OUT
from etcdctl_remote.features.team.shared_store import restore_from_shared
from etcdctl_remote.features.unfinished.changes import unfinished_changes
from etcdctl_remote.observed.state import ClusterState
from etcdctl_remote.pki import archive, history, rotation
from etcdctl_remote.pki.clients import client_certificates
from etcdctl_remote.pki.clients.applications import IssueOptions
from etcdctl_remote.pki.clients.delivery import holders
from etcdctl_remote.pki.clients.issued import read_register
from etcdctl_remote.pki.generation import Due
from etcdctl_remote.pki.keyring import decrypt, encrypt
from etcdctl_remote.values.secret import Secret
from tests.cluster.folders import new_identity
from tests.simulation.prototypes import built_once
from tests.simulation.shortcuts import take_shortcuts
from tests.unit.features.team.team import DEPLOY, NODES, OperatorFolder


def shared_pki(*recipients):
    return {"shared": {"at": "../disk/shared", "recipients": recipients, "identity": "identity"}}


@pytest.fixture
def recipients(tmp_path, monkeypatch):
    """Give the folders `a` and `b` an age identity each, and return their public keys."""
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    take_shortcuts(monkeypatch)

    def create():
        (tmp_path / "disk").mkdir()
        return [new_identity(OperatorFolder(tmp_path / name).write_inventory().path) for name in "ab"]

    return built_once("two identities", tmp_path, create)


@pytest.fixture
def first(tmp_path, recipients):
    """Return the folder that has deployed the cluster."""
    folder = OperatorFolder(tmp_path / "a").write_inventory(pki=shared_pki(*recipients))
    folder.warnings = built_once("shared store", tmp_path, lambda: folder.deploy().warnings)
    return folder


@pytest.fixture
def second(tmp_path, recipients, first):
    """Return a colleague's folder, which has got its store from the shared location."""
    folder = OperatorFolder(tmp_path / "b").write_inventory(pki=shared_pki(*recipients))
    folder.session()
    return folder


def newest_shared_file(folder):
    """Return the shared file that the hosts' newest record names."""
    return folder.path.parent / "disk/shared" / folder.session().records.last.shared.name


def test_folders_take_turns_and_no_file_is_overwritten_or_written_in_vain(first, second):
    oldest = newest_shared_file(first)
    content = newest_shared_file(first).read_bytes()
    for folder in (second, first, second):
        folder.renew()
    first.deploy()
    assert first.certificates == second.certificates
    # One file for the first deploy and for each renewal; the last deploy changed nothing.
    assert len(list(oldest.parent.iterdir())) == 4
    assert oldest.read_bytes() == content
    assert first.warnings + second.warnings == []


def test_ds_store_files_are_no_change_of_the_store(first):
    shared = newest_shared_file(first)
    root = first.session().certs.store().root
    for folder in (root, *(path for path in root.rglob("*") if path.is_dir())):
        (folder / ".DS_Store").write_bytes(b"Bud1")
    first.deploy()
    assert list(shared.parent.iterdir()) == [shared]
    assert first.warnings == []


def test_a_forged_file_is_not_taken_even_if_one_host_names_it(first, second, recipients):
    forged = encrypt(archive.pack(archive.StoreArchive("demo", {"forged": b""})), recipients)
    first.renew()
    newest_shared_file(first).write_bytes(forged)
    first.edit_record("n1", lambda record: record["shared"].update(sha256=hashlib.sha256(forged).hexdigest()))

    for hosts in (NODES, ["n1", "n2"], ["n1"]):
        with pytest.raises(Refused, match="old copy"):
            second.session(hosts=hosts)
    assert not list(second.path.rglob("forged"))

    newest_shared_file(first).unlink()  # as the warning advises
    first.deploy()
    assert not second.session().access.outdated_parts


def test_a_location_that_is_down_blocks_no_task_and_gets_the_store_later(first, second, tmp_path):
    (tmp_path / "disk").rename(tmp_path / "unmounted")
    first.renew()
    assert ["NOT SHARED" in line for line in first.warnings] == [True]  # exactly one warning

    # The location is back, but has the old store.
    (tmp_path / "unmounted").rename(tmp_path / "disk")
    with pytest.raises(Refused, match="A deploy in that folder"):
        second.session()

    # Any change in the first folder shares the new one.
    with first.recording_change():
        pass
    assert second.session().certs.load().credentials == first.certificates


def test_two_changed_folders_are_not_merged_and_no_key_is_deleted(first, second):
    # The second folder saves new certificates that no host gets. The first one renews too.
    certs = second.unchecked_session().certs
    certs.save(certs.prepare(Due(force=True)))
    first.renew()

    with pytest.raises(Refused, match="old copy"):
        second.session()
    assert "run `certs.restore --from-shared`" in second.warnings[0]

    restore_from_shared(second.unchecked_session(), DEPLOY)
    assert second.certificates == first.certificates
    assert len(list(second.path.glob("certs/demo.moved-aside.*/generations/0002/n1/peer.key"))) == 1


def test_catching_up_keeps_an_issued_certificate_and_the_next_change_shares_it(first, second, tmp_path):
    issue(
        second.unchecked_session().cluster, IssueOptions("app", out=str(tmp_path / "app")), datetime.now(UTC)
    )
    first.renew()
    second.deploy()
    certs = first.session().certs
    (holder,) = holders(certs.store().root, certs.load(), datetime.now(UTC))
    assert (holder.entry.name, holder.folder) == ("app", str(tmp_path / "app"))


def test_a_clients_certificate_is_kept_but_is_no_part_of_the_state(first, second, recipients):
    """The state is the digests in the hosts' record. A certificate of a client of the inventory does not change them."""
    second.write_inventory(pki=shared_pki(*recipients), clients={"app": {"hosts": ["n1"]}})
    session = second.unchecked_session()
    store = session.certs.store()
    client_certificates.issue(
        store, session.cluster, store.load(), session.cluster.clients, datetime.now(UTC)
    )
    store.root.rename(store.root.with_name("demo.moved-aside.1"))  # as a killed run leaves it

    state = second.session().records.last.store
    assert [entry.name for entry in read_register(store.root)] == ["app"]
    assert history.parts(store.root, store.load()) == state.digests
    assert client_certificates.newest(store) == {}
    assert restore_from_shared(second.unchecked_session(), DEPLOY) == "nothing to do"


def begin_replacement(session):
    """Return the first state of a CA replacement, in which the old CA and a new one are both trusted."""
    return rotation.trust_both(session.certs.load(), session.cluster, datetime.now(UTC))


def test_no_task_installs_an_unshared_ca_unless_the_operator_says_so(first, tmp_path):
    with first.recording_change() as session:
        # This check comes before a new CA is made. It shares the store once more.
        session.guards.before_new_ca()
    assert len(list(newest_shared_file(first).parent.iterdir())) == 2, (
        "only a new file proves that the location is writable"
    )

    # While the location is down, the new CA is saved, but no task installs it.
    (tmp_path / "disk").rename(tmp_path / "unmounted")
    with pytest.raises(Refused, match="no host gets a new CA"), first.recording_change() as session:
        first.install(session, begin_replacement(session))
    with pytest.raises(Refused, match="no host gets a new CA"):
        first.renew()

    # The operator overrules that.
    with first.recording_change(replace(DEPLOY, unshared=True)) as session:
        first.install(session, session.certs.load())
    assert [part.left_out for part in session.ui.work_left] == [("the shared store",)]


def test_blank_hosts_get_a_ca_only_if_it_was_shared_before(recipients, tmp_path):
    folder = OperatorFolder(tmp_path / "a").write_inventory(pki=shared_pki(*recipients))
    (tmp_path / "disk").rmdir()
    with pytest.raises(Refused, match="no host gets a new CA"):
        folder.deploy()

    # Once the CA is shared, blank hosts get it even while the location is down.
    (tmp_path / "disk").mkdir()
    folder.deploy()
    (tmp_path / "disk").rename(tmp_path / "unmounted")
    # Without this link, a host counts as blank.
    for node in NODES:
        folder.node_file(node, "/etc/etcd/pki/current").unlink()
    folder.renew()
    assert folder.node_file("n1", "/etc/etcd/pki/current").exists()


@pytest.mark.parametrize("removed_first", [True, False])
def test_a_ca_replacement_is_incomplete_only_if_begun_before_a_colleague_was_removed(
    first, recipients, removed_first
):
    # The colleague's key is removed before the replacement begins, or only before it ends.
    if removed_first:
        first.write_inventory(pki=shared_pki(recipients[0]))
    with first.recording_change() as session:
        first.install(session, begin_replacement(session))
    first.write_inventory(pki=shared_pki(recipients[0]))
    with first.recording_change() as session:
        while (generation := session.certs.load()).rotation:
            first.install(session, rotation.next_ca_state(generation))

    # A colleague who is removed after the start has had the new CA's key. So another replacement is left to do.
    assert bool(session.ui.work_left) is not removed_first
    assert NOT_LOCKED_OUT.sentence in first.warnings
    later = first.session()
    assert later.found_unfinished is not removed_first
    assert unfinished_changes(later, ClusterState({})) == ([] if removed_first else [NOT_LOCKED_OUT])


def test_an_old_inventory_encrypts_nothing_for_a_colleague_who_has_left(first, second, recipients):
    # `cron` keeps the inventory that still lists the colleague, `second`, as a recipient.
    cron = first.copy("cron")
    first.write_inventory(pki=shared_pki(recipients[0])).deploy()
    cron.renew(TaskPolicy("rotate-certs", clients=ClientUpdate(sets_auth=True, new_passwords=True)))
    with pytest.raises(UsageError, match="cannot decrypt"):
        decrypt(newest_shared_file(first).read_bytes(), "store", second.path / "identity")
    assert first.certificates == cron.certificates

    # Even the folder that removed the recipient does not bring it back by using an old inventory.
    first.write_inventory(pki=shared_pki(*recipients)).renew()
    assert len(first.session().records.last.shared.recipients) == 1


def test_a_forged_record_on_one_of_two_hosts_is_not_copied_to_the_other(first):
    # n2 claims the newest change, with another shared file.
    first.edit_record("n2", lambda record: record["by"].update(at="2099-01-01T00:00:00Z"))
    first.edit_record("n2", lambda record: record["shared"].update(sha256="0" * 64))
    with first.recording_change(hosts=["n1", "n2"]) as session:
        session.guards.record_change()
    assert (
        first.session().records.shared.sha256
        == hashlib.sha256(newest_shared_file(first).read_bytes()).hexdigest()
    )


def test_the_only_current_store_is_never_replaced_by_the_shared_one(first, second, tmp_path):
    # The second folder shares a change. The first one catches up, and renews while the location is down.
    with second.recording_change() as session:
        issue(session.cluster, IssueOptions("app"), datetime.now(UTC))
    (tmp_path / "disk").rename(tmp_path / "unmounted")
    first.renew()
    (tmp_path / "unmounted").rename(tmp_path / "disk")
    with pytest.raises(Refused, match="newer than the shared one"):
        restore_from_shared(first.session(), DEPLOY)
    assert "--from-shared" not in "".join(first.warnings)


def test_requests_to_an_external_ca_stay_with_their_folder(first, second):
    key = second.path / "certs/demo/pending/app.key"
    key.parent.mkdir()
    key.write_text("key")
    first.renew()
    assert (second.session().access.outdated_parts, key.read_text()) == ({}, "key")


def test_an_ssh_key_with_a_passphrase_is_an_identity(tmp_path):
    key = Ed25519PrivateKey.generate()
    path = tmp_path / "id_ed25519"
    locked = keys.PrivateFormat.OpenSSH.encryption_builder().kdf_rounds(1).build(b"right")
    path.write_bytes(key.private_bytes(keys.Encoding.PEM, keys.PrivateFormat.OpenSSH, locked))
    public = key.public_key().public_bytes(keys.Encoding.OpenSSH, keys.PublicFormat.OpenSSH).decode()
    sealed = encrypt(Secret(b"store"), [public])
    assert decrypt(sealed, "store", path, lambda prompt: Secret(b"right")) == Secret(b"store")
    with pytest.raises(UsageError, match=r"passphrase of .* is wrong"):
        decrypt(sealed, "store", path, lambda prompt: Secret(b"wrong"))


@pytest.mark.parametrize("change", [OperatorFolder.deploy, OperatorFolder.renew])
def test_the_folder_that_destroyed_the_cluster_catches_up_after_anothers_undo(first, second, change):
    # `destroy` gives the first store a new token. The second folder goes on with the old one, as after an undo.
    first.unchecked_session().certs.save(first.unchecked_session().certs.load().with_new_token())
    change(second)
    assert first.session().certs.load().credentials == second.certificates
