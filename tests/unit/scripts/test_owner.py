"""The first question to a host: whose is it?"""

import pytest

from etcdctl_remote.desired.host.identity import Identity
from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.observed.host.answer import parse
from tests.shells import runs


@pytest.fixture
def ask(host, tmp_path):
    unit = "ExecStart=/bin/etcd \\\n  --initial-cluster-token=demo-1 \\\n# --initial-cluster-token=old\n"
    (tmp_path / "unit").write_text(unit)
    (tmp_path / "member").write_bytes(Identity("demo", "a", "b", "n1").encode())
    host.path = str(host.folder)  # it needs no program
    layout = ("", tmp_path, "", "", Layout.CURRENT, "member", tmp_path / "unit", "", tmp_path)
    return lambda: parse("n1", host.run("observe/owner", *layout)[1])


@runs("observe/owner")
def test_a_member_shows_its_token_and_its_cluster(ask):
    seen = ask()
    assert (seen.token, seen.marker.cluster) == ("demo-1", "demo")


@runs("observe/owner")
@pytest.mark.parametrize("missing", ["unit", "member"])
def test_an_incomplete_installation_shows_nothing(ask, tmp_path, missing):
    (tmp_path / missing).unlink()
    assert (ask().token, ask().marker) == (None, None)


@runs("observe/owner")
def test_an_unfinished_adoption_shows_nothing(ask, tmp_path):
    (tmp_path / "adoption").mkdir()
    (tmp_path / "adoption/staged.service").touch()
    assert ask().token is None
