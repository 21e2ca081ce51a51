"""Write certificate files into an application's folder, which may belong to another user.

`issue` makes a new certificate, and `export` writes an existing one. Both write the CA, certificate and key into `out`.
"""

import os
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

import pytest

from etcdctl_remote.desired.inventory.model import ClusterSpec
from etcdctl_remote.errors import Refused, UsageError
from etcdctl_remote.features.certificates.bundle import Bundle
from etcdctl_remote.features.certificates.export import export
from etcdctl_remote.features.certificates.issue import issue
from etcdctl_remote.pki import rotation
from etcdctl_remote.pki.clients.applications import IssueOptions
from etcdctl_remote.pki.store import Store
from tests.simulation.fake_hosts import cluster_spec

NOW = datetime(2030, 5, 17, 12, tzinfo=UTC)
ROOT = 0
POSTGRES = 54321  # the UID and GID of another user
as_root = pytest.mark.skipif(os.geteuid() != 0, reason="only root can give files to others")


@pytest.fixture
def spec(tmp_path: Path) -> ClusterSpec:
    """Three nodes, whose store holds certificates."""
    tmp_path.chmod(0o755)
    spec = replace(cluster_spec(), source=tmp_path / "inventory.yaml")
    store = Store.beside(spec)
    store.save(store.prepare(spec, NOW))
    return spec


def owners_and_modes(folder: Path) -> dict[str, tuple[int, int, str]]:
    stats = {path.name: path.stat() for path in folder.iterdir()}
    return {name: (stat.st_uid, stat.st_gid, f"{stat.st_mode & 0o7777:o}") for name, stat in stats.items()}


def give_folder_to(folder: Path, owner: int, group: int, key_mode: int) -> None:
    for path in (folder, *folder.iterdir()):
        os.chown(path, owner, group)
    (folder / "patroni.key").chmod(key_mode)


@as_root
@pytest.mark.parametrize(("owner", "mode"), [(POSTGRES, 0o600), (ROOT, 0o640), (POSTGRES, 0o400)])
def test_reissued_key_keeps_the_owner_and_mode_of_the_old_key(
    spec: ClusterSpec, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, owner: int, mode: int
) -> None:
    out = tmp_path / "out"
    issue(spec, IssueOptions(kind="patroni", out=str(out)), NOW)
    give_folder_to(out, owner, group=POSTGRES, key_mode=mode)
    before = owners_and_modes(out)
    old_key = (out / "patroni.key").read_bytes()
    # Record the owners and modes in the folder at each sync, to see temporary files too.
    listings = []
    sync = os.fsync

    def record_and_sync(number: int) -> None:
        listings.append(owners_and_modes(out))
        sync(number)

    monkeypatch.setattr(os, "fsync", record_and_sync)

    assert issue(spec, IssueOptions(kind="patroni", out=str(out)), NOW).notes == ()
    assert export(spec, IssueOptions(out=str(out), name="patroni"), NOW).notes == ()

    assert owners_and_modes(out) == before
    assert (out / "patroni.key").read_bytes() != old_key
    keys = [access for listing in listings for name, access in listing.items() if "patroni.key" in name]
    assert len(keys) > 4
    assert set(keys) == {before["patroni.key"]}  # at every sync, even for temporary files


def test_first_issue_says_which_user_must_be_able_to_read_the_key(spec: ClusterSpec, tmp_path: Path) -> None:
    for options, user in (
        (IssueOptions(kind="patroni"), "the user postgres"),
        (IssueOptions("billing"), "the application's user"),
    ):
        out = tmp_path / (options.name or options.kind)
        (note,) = issue(spec, replace(options, out=str(out)), NOW).notes
        assert note.text.startswith(f"only you can read {out / out.name}.key")
        assert f"runs, into a folder that belongs to {user}" in note.text
    # An export for the operator, and the API server's certificate, get no such note.
    assert export(spec, IssueOptions(out=str(tmp_path / "own")), NOW).notes == ()
    assert issue(spec, IssueOptions(kind="apiserver", out=str(tmp_path / "api")), NOW).notes == ()


@as_root
def test_inaccessible_output_folder_is_refused(spec: ClusterSpec, tmp_path: Path) -> None:
    (tmp_path / "theirs").mkdir(0o700)
    # The bundle is the set of files to write. `refuse_others` checks its folder, here as the user POSTGRES.
    bundle = Bundle(tmp_path / "theirs" / "out", {"ca.crt": frozenset()}, frozenset())
    os.setresuid(POSTGRES, POSTGRES, ROOT)
    try:
        with pytest.raises(UsageError, match="is not writable"):
            bundle.refuse_others()
    finally:
        os.setresuid(ROOT, ROOT, ROOT)


def test_non_root_user_cannot_overwrite_another_users_files(
    spec: ClusterSpec, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    out = tmp_path / "out"
    issue(spec, IssueOptions(kind="patroni", out=str(out)), NOW)
    before = {path: path.read_bytes() for path in out.iterdir()}
    monkeypatch.setattr(os, "geteuid", lambda: POSTGRES)
    with pytest.raises(Refused, match="belongs to another user") as caught:
        issue(spec, IssueOptions(kind="patroni", out=str(out)), NOW)
    assert "`sudo cp" in caught.value.hint
    assert {path: path.read_bytes() for path in out.iterdir()} == before


@as_root
def test_root_refuses_to_follow_another_users_symlink(spec: ClusterSpec, tmp_path: Path) -> None:
    theirs = tmp_path / "theirs"
    elsewhere = tmp_path / "elsewhere"
    theirs.mkdir()
    elsewhere.mkdir()
    (theirs / "out").symlink_to(elsewhere)
    (tmp_path / "mine").symlink_to(elsewhere)
    os.chown(theirs, POSTGRES, POSTGRES)

    for folder in (theirs / "out", theirs / "out" / "below"):
        with pytest.raises(UsageError, match="a link that is unsafe for root to follow"):
            issue(spec, IssueOptions("app", out=str(folder)), NOW)
    assert not list(elsewhere.iterdir())

    issue(spec, IssueOptions("app", out=str(tmp_path / "mine")), NOW)
    # Root's own link is followed. The files are the CA, the certificate, its key and a .gitignore.
    assert len(list(elsewhere.iterdir())) == 4

    # Nor is a pipe in place of the key written to.
    os.mkfifo(theirs / "app.key")
    with pytest.raises(Refused, match="already exists and was not issued here"):
        issue(spec, IssueOptions("app", out=str(theirs)), NOW)


def test_changed_ca_file_prints_a_note_to_restart_applications(spec: ClusterSpec, tmp_path: Path) -> None:
    out = str(tmp_path / "out")
    export(spec, IssueOptions(out=out), NOW)
    assert export(spec, IssueOptions(out=out), NOW).notes == ()
    store = Store.beside(spec)
    # A CA replacement begins, so ca.crt now holds two CAs.
    store.save(rotation.trust_both(store.prepare(spec, NOW), spec, NOW))
    (note,) = (note for note in export(spec, IssueOptions(out=out), NOW).notes if "ca.crt" in str(note))
    assert "restart programs that read this file only at startup (such as kube-apiserver)" in note
