"""`git add -A` stages no key, password or snapshot."""

from __future__ import annotations

import subprocess
from datetime import UTC, datetime

import pytest

from etcdctl_remote.backups.folder import Folder
from etcdctl_remote.operations.certificates.issue import issue
from etcdctl_remote.operations.connect.git_secrets import guard
from etcdctl_remote.pki.clients.applications import IssueOptions
from tests.unit.operations.team.team import OperatorFolder


@pytest.fixture
def folder(tmp_path):
    made = OperatorFolder(tmp_path / "my etcd").write(clients={"web": {}}).deploy()
    cluster = made.connected().cluster
    issue(cluster, IssueOptions("app", out=str(made.path / "app")), datetime.now(UTC))
    Folder(made.path / "backups").put("demo-20260101T000000Z.db", cluster.source, lambda size: None)
    return made


def staged(folder, script="git init -q . && git add -A"):
    listed = subprocess.check_output(
        ["sh", "-c", f"{script} >&2 && git ls-files"], cwd=folder.path, text=True
    )
    return {name for name in listed.splitlines() if not name.startswith("inventory")}


def as_an_older_release_left_it(folder):
    for path in list(folder.path.rglob(".gitignore")):
        path.unlink()
    files = folder.path / "clients/demo/web/0123456789abcdef"
    files.mkdir(parents=True)
    (files / "password").touch()
    (folder.path / "backups/notes.txt").touch()


def test_new_folders_ignore_themselves_before_there_is_a_repository(folder):
    assert staged(folder) == set()


@pytest.mark.parametrize("tracked", [False, True])
def test_older_folders_hide_their_secrets_but_not_the_operators_files(folder, tracked):
    as_an_older_release_left_it(folder)
    if tracked:
        staged(folder)
    session = folder.connected()
    guard(session.cluster, session.ui)
    assert len(folder.warnings) == (4 if tracked else 0)
    assert ("`rotate-certs --ca`" in "".join(folder.warnings)) == tracked
    for warning in folder.warnings:
        staged(folder, warning.split("`")[1])
    left = staged(folder)
    assert (
        "backups/notes.txt" in left,
        [name for name in left if name.endswith((".key", ".db", "password"))],
    ) == (True, [])
