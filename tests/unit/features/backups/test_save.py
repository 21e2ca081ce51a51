"""Which member a backup is taken from, and where it is stored.

A *store* is a backup location, and the *drill* is the test restore. n1 is the leader, so the snapshot comes from n3
unless a test says otherwise. A backup *counts* if it may be taken as `latest`.
"""

import hashlib
import json
import subprocess
import time
from collections.abc import Callable
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pyrage
import pytest

from etcdctl_remote.desired.inventory.model import BackupSpec
from etcdctl_remote.engine.session.progress import StageReporter
from etcdctl_remote.engine.session.session import Session
from etcdctl_remote.engine.session.user_interface import UserInterface
from etcdctl_remote.errors import Failed, Refused, UsageError
from etcdctl_remote.features.backups import save as operation
from etcdctl_remote.features.backups.locations.folder import Folder
from etcdctl_remote.features.backups.locations.store import BackupStore
from etcdctl_remote.features.backups.save import (
    BackupRequest,
    SavedBackup,
    backup,
    refuse_locked_out,
)
from etcdctl_remote.features.backups.source import choose_member, save_from_member
from etcdctl_remote.features.backups.stored.listing import read_listing
from etcdctl_remote.features.backups.stored.manifest import Content, Drill
from etcdctl_remote.features.backups.stored.provenance import read_provenance
from etcdctl_remote.features.backups.trial_member import DrillResult
from etcdctl_remote.features.backups.views.backup_results import saved_document, saved_text
from etcdctl_remote.features.backups.with_pki import seal_pki
from etcdctl_remote.observed.state import ClusterState
from etcdctl_remote.pki.backup_key import Signer
from etcdctl_remote.pki.store import Store as PkiStore
from etcdctl_remote.plan.journal import Journal
from etcdctl_remote.plan.journal_entries import journal_path
from etcdctl_remote.plan.steps import snapshot
from tests.simulation.builders import deployed_world, desired_cluster
from tests.simulation.deployment import HashingHost
from tests.simulation.fake_hosts import CannedHost, cluster_spec, command_result, fake_session

BODY = b"all that was written"


def with_applied(state: ClusterState, **entries: int) -> ClusterState:
    """Return the state with these applied indexes. All members know the commit index."""
    endpoints = {name: host.endpoint for name, host in state.hosts.items()}
    for name, index in entries.items():
        endpoint = endpoints[name]
        assert endpoint
        endpoints[name] = replace(endpoint, raft_applied=index)
    commit_index = max(endpoint.raft_applied for endpoint in endpoints.values() if endpoint)
    hosts = {
        name: replace(state.hosts[name], endpoint=endpoint and replace(endpoint, raft_index=commit_index))
        for name, endpoint in endpoints.items()
    }
    return replace(state, hosts=hosts)


def with_version(state: ClusterState, version: str) -> ClusterState:
    """Return the state with all members reporting this version."""
    hosts = {
        name: replace(host, endpoint=host.endpoint and replace(host.endpoint, version=version))
        for name, host in state.hosts.items()
    }
    return replace(state, hosts=hosts)


def test_snapshot_is_taken_from_an_up_to_date_follower_by_default(tmp_path: Path) -> None:
    state = with_applied(deployed_world(desired_cluster(tmp_path)).observe(), n1=9000, n2=8999, n3=9000)
    assert state.leader == "n1"
    assert choose_member(state) == "n3"

    # A follower that lags is passed over, unless it is asked for by name.
    assert choose_member(with_applied(state, n3=10)) == "n2"
    assert choose_member(with_applied(state, n2=10, n3=10)) == "n1"
    assert choose_member(with_applied(state, n3=10), "n3") == "n3"

    alone = deployed_world(desired_cluster(tmp_path, size=1)).observe()
    assert choose_member(alone) == "n1"


def test_member_reporting_an_implausible_raft_index_is_not_chosen(tmp_path: Path) -> None:
    state = with_applied(deployed_world(desired_cluster(tmp_path)).observe(), n1=9000, n2=8990, n3=9000)
    endpoint = state.hosts["n3"].endpoint
    assert endpoint
    for claim in (
        replace(endpoint, raft_applied=1 << 62),
        replace(endpoint, raft_applied=1 << 62, raft_index=1 << 62),
    ):
        hosts = {**state.hosts, "n3": replace(state.hosts["n3"], endpoint=claim)}
        assert choose_member(replace(state, hosts=hosts)) == "n2"


def test_no_member_is_chosen_that_is_unhealthy_or_without_quorum(tmp_path: Path) -> None:
    world = deployed_world(desired_cluster(tmp_path))
    world.stop("n1")
    with pytest.raises(Refused, match="n1 is unhealthy"):
        choose_member(world.observe(), "n1")
    world.stop("n2")
    with pytest.raises(Refused, match="no member can provide a snapshot") as caught:
        choose_member(world.observe())
    assert caught.value.hint == "`status` shows why, and what to do"


# The end of the advised command that gives a node's certificate the role root.
GRANT = "user grant-role etcdctl-{} root`"


def test_snapshot_denied_by_auth_names_the_missing_root_role(tmp_path: Path) -> None:
    state = deployed_world(desired_cluster(tmp_path)).observe()
    denial = "rpc error: code = PermissionDenied desc = etcdserver: permission denied"
    result = command_result(stderr=f'{{"level":"warn","error":"{denial}"}}\nError: {denial}\n', exit=1)
    host = CannedHost("n2", {"save a snapshot": result})
    session = replace(fake_session(host), ui=UserInterface())

    # The snapshot itself is denied.
    with pytest.raises(
        Refused, match="only users with the role root may take a snapshot; nothing was saved"
    ) as caught:
        save_from_member(StageReporter(session, total=1), state, "n2", tmp_path / "x.db")
    assert caught.value.hosts == {"n2": "etcdctl-n2 does not have that role (permission denied)"}
    assert f"{GRANT.format('n2')}. Do the same for etcdctl-n1, etcdctl-n3" in caught.value.hint

    # Even the status is denied: by all members, and then by all but n2.
    denying = {
        name: replace(host, endpoint=None, endpoint_error=denial) for name, host in state.hosts.items()
    }
    for node, member in (("", "n1"), ("n3", "n3")):
        with pytest.raises(Refused, match="only users with the role root") as caught:
            choose_member(replace(state, hosts=denying), node)
        assert GRANT.format(member) in caught.value.hint
    assert choose_member(replace(state, hosts={**denying, "n2": state.hosts["n2"]})) == "n2"


class BrokenStore(Folder):
    """A store that fails every upload."""

    def put(self, name: str, source: Path, sent: object) -> None:
        raise Failed(f"{self.url}: connection reset", "look there")


SaveBackup = Callable[..., SavedBackup]


@pytest.fixture
def save(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> SaveBackup:
    """Return a function that backs up a fake snapshot into the given stores.

    `ok` is the outcome of the drill. `diverged` has the members whose data differs, each with a label of its data.
    `messages` collects what the task says, `pki` is the archive of certificates, and `clock_skew` is how far the hosts'
    clocks are ahead.
    """
    state = deployed_world(desired_cluster(tmp_path)).observe()

    def fetch(host: object, etcdctl: object, into: Path, sent: object, messages: int) -> snapshot.Sums:
        into.write_bytes(BODY)
        return snapshot.Sums(len(BODY), hashlib.sha256(BODY).hexdigest())

    monkeypatch.setattr(snapshot, "fetch", fetch)
    monkeypatch.chdir(tmp_path)

    def run(
        *stores: BackupStore,
        ok: bool = True,
        messages: list[str] | None = None,
        pki: bytes = b"",
        version: str = "3.6.14",
        clock_skew: timedelta | None = None,
        diverged: dict[str, str] | None = None,
    ) -> SavedBackup:
        # A clock of 0 means unknown.
        host_clock = time.time() + clock_skew.total_seconds() if clock_skew is not None else 0.0
        observed = replace(
            state, hosts={name: replace(host, clock=host_clock) for name, host in state.hosts.items()}
        )
        monkeypatch.setattr(Session, "observe", lambda self, *args: with_version(observed, version))
        drill = Drill(
            at=datetime(2026, 12, 20, tzinfo=UTC),
            where="laptop",
            ok=ok,
            seconds=1.0,
            said="" if ok else "n2 has 57 keys",
        )
        restored = DrillResult(
            Content(revision=1, compacted=0, keys=2, hash=3),
            alarms=(),
            auth=False,
            where="laptop",
            seconds=1.0,
        )
        monkeypatch.setattr(operation, "drill_and_compare", lambda *args: (restored, drill))
        folder = tmp_path / "run"
        folder.mkdir(exist_ok=True)
        session = fake_session(*(HashingHost(name, diverged or {}) for name in state.hosts))
        ui = UserInterface(tell=(messages if messages is not None else []).append)
        journal = Journal(journal_path(session.cluster.source))
        return backup(replace(session, ui=ui, journal=journal), stores, folder, BackupRequest(pki=pki))

    return run


def test_backups_in_quick_succession_get_different_names(save, tmp_path):
    """Without a wait, two of these three would share a second."""
    store = Folder(tmp_path / "backups")
    backups = [save(store) for _ in range(3)]
    assert [saved.problems for saved in backups] == [()] * 3
    assert len({saved.manifest.name for saved in backups}) == 3


@pytest.mark.parametrize(
    ("reported", "recorded"),
    [
        pytest.param("3.5.16+dfsg", "3.5.16", id="vendor build"),
        pytest.param("3.7.0-rc.1", "3.7.0", id="release candidate"),
        pytest.param("", "3.6.14", id="unknown, so the inventory's"),
    ],
)
def test_manifest_records_the_upstream_version_of_a_vendor_build(
    save: SaveBackup, tmp_path: Path, reported: str, recorded: str
) -> None:
    saved = save(Folder(tmp_path / "folder"), version=reported)
    assert (saved.manifest.version, saved.problems) == (recorded, ())


@pytest.mark.parametrize(
    ("hours", "offset_hours"),
    [
        pytest.param(-2, -2, id="the hosts are behind"),
        pytest.param(0, 0, id="no skew"),
        pytest.param(2, 0, id="the hosts are ahead"),
    ],
)
def test_clock_skew_is_reported_and_no_backup_is_dated_in_the_future(
    save: SaveBackup, tmp_path: Path, hours: int, offset_hours: int
) -> None:
    """`hours` is how far the hosts' clocks are ahead. The backup gets the earlier time: `offset_hours` from ours."""
    messages = list[str]()
    manifest = save(
        Folder(tmp_path / "folder"), messages=messages, clock_skew=timedelta(hours=hours)
    ).manifest
    expected = datetime.now(UTC) + timedelta(hours=offset_hours)
    assert abs(manifest.taken_at - expected) < timedelta(minutes=10)
    assert any("the clock of this computer is 2 h" in line for line in messages) is (hours != 0)


def test_failing_store_does_not_prevent_saving_to_other_stores(save: SaveBackup, tmp_path: Path) -> None:
    broken = BrokenStore(tmp_path / "broken")
    folder = Folder(tmp_path / "folder")
    saved = save(broken, folder)
    assert saved.stored_in == (folder.url,)
    assert tuple(map(str, saved.problems)) == (
        f"the backup could not be stored in {broken.url}: {broken.url}: connection reset\n  → look there",
    )
    assert read_listing(folder, "demo").manifests == (saved.manifest,)
    assert (folder.path / saved.manifest.name).read_bytes() == BODY


def test_newly_created_backup_folder_is_reported(
    save: SaveBackup, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    old = Folder(tmp_path / "old")
    new = Folder(tmp_path / "nas")
    beside_inventory = Folder(tmp_path / "old/backups")
    old.path.mkdir()
    # A new folder may be a disk that is not mounted. That is not reported for a folder beside the inventory.
    monkeypatch.chdir(old.path)
    saved = save(old, new, beside_inventory)
    assert beside_inventory.newly_created, "beside the inventory nothing is mounted"
    assert (
        saved_text(saved).splitlines()[-1].startswith(f"created the folder {new.url}; if you expected a disk")
    )
    assert saved_document(saved)["new_folders"] == [new.url]


def test_backup_origin_is_verified_by_signature_or_by_journal(save: SaveBackup, tmp_path: Path) -> None:
    folder = Folder(tmp_path / "folder")
    store = PkiStore.beside(cluster_spec())
    store.save(store.prepare(cluster_spec(), datetime.now(UTC)))
    manifest = save(folder, pki=b"keys").manifest
    assert manifest.pki_sha256 == hashlib.sha256(b"keys").hexdigest()
    provenance = read_provenance(cluster_spec())
    assert read_listing(folder, "demo", provenance).manifests == (manifest,)

    only_key = replace(provenance, journal_checksums=frozenset())
    only_journal = replace(provenance, signer=Signer())
    neither = replace(provenance, journal_checksums=frozenset(), signer=Signer())
    assert provenance.doubt(manifest) == ""
    assert only_key.doubt(manifest) == ""
    assert only_journal.doubt(manifest) == ""
    assert neither.doubt(manifest).startswith("it is signed, but this computer has no")


def test_backup_is_stored_unsigned_when_there_are_no_certificates(save: SaveBackup, tmp_path: Path) -> None:
    folder = Folder(tmp_path / "folder")
    messages = list[str]()
    saved = save(folder, messages=messages)
    assert saved.problems == ()
    assert (
        "is not signed, so other computers cannot verify its origin: certs/demo contains no certificates"
        in messages[0]
    )
    document = json.loads((folder.path / f"{saved.manifest.name}.json").read_bytes())
    assert document.keys().isdisjoint({"signature", "pki_sha256"})

    # Only this computer's journal proves its origin.
    assert read_listing(folder, "demo", read_provenance(cluster_spec())).doubts == {}
    assert read_listing(folder, "demo").doubts == {saved.manifest.name: "it is not signed"}


def test_mismatching_snapshot_is_stored_but_marked_as_failed(save: SaveBackup, tmp_path: Path) -> None:
    """It is stored because it may be the only copy, but it does not count as good, and the task fails."""
    folder = Folder(tmp_path / "folder")
    saved = save(folder, ok=False)
    assert tuple(map(str, saved.problems)) == (
        "the snapshot is stored, but does not match the data of n3: n2 has 57 keys",
    )
    assert [each.drilled for each in read_listing(folder, "demo").manifests] == [False]


@pytest.mark.parametrize(
    ("diverged", "node", "verdict", "members", "others", "counts"),
    [
        pytest.param({}, "n3", "confirmed", ("n1", "n2", "n3"), (), True, id="all agree"),
        pytest.param(
            {"n3": "x"}, "n2", "confirmed", ("n1", "n2"), ("n3",), True, id="the first choice differs"
        ),
        pytest.param({"n1": "x"}, "n3", "confirmed", ("n2", "n3"), ("n1",), True, id="the leader differs"),
        pytest.param({"n1": "x", "n2": "y"}, "n3", "disputed", ("n3",), ("n1", "n2"), False, id="all differ"),
    ],
)
def test_backup_counts_only_if_a_majority_holds_its_data(
    save, tmp_path, diverged, node, verdict, members, others, counts
):
    """`node` gave the snapshot. `members` have the same data as it has, and `others` differ."""
    folder = Folder(tmp_path / "folder")
    saved = save(folder, diverged=diverged)
    (stored,) = read_listing(folder, "demo").manifests
    agreement = stored.agreement
    assert stored.node == node
    assert (agreement.verdict, agreement.members, agreement.others) == (verdict, members, others)
    assert stored.counts is counts
    assert [problem.code for problem in saved.problems] == (["data-differs"] if diverged else [])


def test_with_pki_without_recipients_is_a_usage_error() -> None:
    with pytest.raises(UsageError, match="--with-pki"):
        seal_pki(cluster_spec())


def test_identity_that_cannot_decrypt_the_backups_is_refused(tmp_path: Path) -> None:
    """Otherwise every backup would succeed, and none could be restored."""
    mine = pyrage.x25519.Identity.generate()
    other = pyrage.x25519.Identity.generate()
    key = tmp_path / "identity.txt"
    key.write_text(f"{mine}\n", "utf-8")

    def check_identity(recipient: pyrage.x25519.Identity, identity: Path | None) -> None:
        spec = BackupSpec(encrypt=(str(recipient.to_public()),), identity=identity)
        refuse_locked_out(replace(cluster_spec(), backup=spec))

    check_identity(mine, key)
    # Without an identity, or with one that is not here now, nothing can be checked.
    check_identity(other, None)
    check_identity(other, tmp_path / "on a stick")
    with pytest.raises(UsageError, match="cannot decrypt backups encrypted for"):
        check_identity(other, key)


def test_passphrase_protected_identity_is_refused(tmp_path: Path) -> None:
    key = tmp_path / "id_ed25519"
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "secret", "-f", key], check=True)
    spec = BackupSpec(encrypt=(key.with_suffix(".pub").read_text("utf-8"),), identity=key)
    with pytest.raises(UsageError, match="ssh key must be decrypted first") as caught:
        refuse_locked_out(replace(cluster_spec(), backup=spec))
    assert "without a passphrase" in caught.value.hint


def test_two_folders_on_one_disk_share_no_file(save, tmp_path):
    folders = [Folder(tmp_path / name) for name in ("first", "last")]
    name = save(*folders).manifest.name
    # A store on the same disk can get a hard link to the download, but only one store may.
    assert [(folder.path / name).samefile(tmp_path / "run" / name) for folder in folders] == [False, True]


def test_snapshot_that_changes_after_its_download_fails_the_drill(save, tmp_path, monkeypatch):
    def fetch(host, client, into, sent, size):
        into.write_bytes(BODY + b"damage")
        return snapshot.Sums(len(BODY), hashlib.sha256(BODY).hexdigest())

    monkeypatch.setattr(snapshot, "fetch", fetch)
    result = save(Folder(tmp_path / "folder"))
    assert result.manifest.failed
    assert "has changed on this computer's disk" in result.problems[0].problem
