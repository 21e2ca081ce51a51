"""Patroni's section has a user and password only while etcd's auth is on.

The *section* is the `etcd3:` part of Patroni's configuration, which `certs.issue` and `certs.export` print.
"""

from pathlib import Path
from typing import NamedTuple

import pytest
import yaml

from etcdctl_remote.features.lab.hosts import execute
from tests.cluster import drive
from tests.lab import archives
from tests.lab.fixture_types import LabFactory

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]


class Login(NamedTuple):
    keys: set[str]
    """Which of `username` and `password` Patroni's section has."""
    auth_unknown: bool
    """Whether a note points to `status`, because the task could not tell if auth is on."""


@pytest.mark.parametrize("version", archives.FOR_TESTS)
def test_patroni_section_has_a_login_only_while_auth_is_enabled(
    lab_factory: LabFactory, version: str, tmp_path: Path
) -> None:
    lab = lab_factory(nodes=1, version=version)
    (node,) = lab.nodes
    issue = ("certs.issue", "--kind", "patroni")
    export = ("certs.export", "--name", "patroni", "--out", str(tmp_path / "out"))

    def login(*words: str) -> Login:
        document = drive.document(lab, *words)
        keys = set(yaml.safe_load(document["patroni"])["etcd3"]) & {"username", "password"}
        return Login(keys, any("`status`" in note for note in document["notes"]))

    drive.deploy(lab)
    assert login(*issue) == Login(set(), auth_unknown=False)

    for words in ("user add root:secret", "user grant-role root root", "auth enable"):
        execute(node, f"etcdctl.sh {words}")
    assert login(*issue) == login(*export) == Login({"username", "password"}, auth_unknown=False)

    drive.stop_members(node)
    assert login(*issue) == Login(set(), auth_unknown=True)
