"""`git add -A` stages no key, password or snapshot."""

import subprocess
from datetime import UTC, datetime

import pytest

from etcdctl_remote.engine.connect.git_secrets import guard
from etcdctl_remote.features.backups.locations.folder import Folder
from etcdctl_remote.features.certificates.issue import issue
from etcdctl_remote.pki.clients.applications import IssueOptions
from tests.unit.features.team.team import OperatorFolder


@pytest.fixture
def folder(tmp_path):
    """Return an operator's folder with a certificate store, an application's key and a backup."""
    folder = OperatorFolder(tmp_path / "my etcd").write_inventory(clients={"web": {}}).deploy()
    cluster = folder.unchecked_session().cluster
    issue(cluster, IssueOptions("app", out=str(folder.path / "app")), datetime.now(UTC))
    Folder(folder.path / "backups").put("demo-20260101T000000Z.db", cluster.source, lambda size: None)
    return folder


def stage_files(folder, script="git init -q . && git add -A"):
    """Run a git script in the folder, and return the staged files other than the inventory and its journal."""
    listed = subprocess.check_output(
        ["sh", "-c", f"{script} >&2 && git ls-files"], cwd=folder.path, text=True
    )
    return {name for name in listed.splitlines() if not name.startswith("inventory")}


def imitate_older_release(folder):
    """Remove the `.gitignore` files, and add a client's password and a file of the operator's own."""
    for path in list(folder.path.rglob(".gitignore")):
        path.unlink()
    files = folder.path / "clients/demo/web/0123456789abcdef"
    files.mkdir(parents=True)
    (files / "password").touch()
    (folder.path / "backups/notes.txt").touch()


def test_new_folders_ignore_themselves_before_there_is_a_repository(folder):
    assert stage_files(folder) == set()


@pytest.mark.parametrize("tracked", [False, True])
def test_older_folders_hide_their_secrets_but_not_the_operators_files(folder, tracked):
    """`guard` writes the missing `.gitignore` files. With `tracked`, git has the secrets already, so it also warns."""
    imitate_older_release(folder)
    if tracked:
        stage_files(folder)

    session = folder.unchecked_session()
    guard(session.cluster, session.ui)

    assert len(folder.warnings) == (4 if tracked else 0)  # one for each folder with secrets
    assert ("`rotate-certs --ca`" in "".join(folder.warnings)) == tracked

    for warning in folder.warnings:
        advised_command = warning.split("`")[1]  # the first text in backticks
        stage_files(folder, advised_command)
    tracked_files = stage_files(folder)
    secrets = [name for name in tracked_files if name.endswith((".key", ".db", "password"))]
    assert "backups/notes.txt" in tracked_files
    assert secrets == []
