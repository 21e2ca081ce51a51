"""Patroni is found with one listing that leaves out Kubernetes' keys, in a real etcd of each release.

A *scope* is one Patroni cluster, known by its prefix. `find_scopes` lists the keys outside `/registry/`, in pages
of 10 here. It keeps its progress in `searches`, by cluster ID, so that a later search lists only the keys created since.
"""

from base64 import b64decode
from contextlib import closing
from dataclasses import dataclass, field

import pytest

from etcdctl_remote.etcd.api.grpc import Grpc
from etcdctl_remote.observed.clients.patroni_search import Search, find_scopes
from etcdctl_remote.observed.data import keys
from etcdctl_remote.observed.data.keys import to_base64
from tests.contract.plain_member import running_etcd, wait_for_leader
from tests.contract.tls_member import LoopbackHost
from tests.lab.archives import FOR_TESTS
from tests.unit.features.patroni import patroni_keys
from tests.waiting import PATIENCE

pytestmark = [pytest.mark.contract, pytest.mark.slow]

UNRELATED_KEYS = [b"/jobs/%02d" % number for number in range(35)]


@dataclass
class Member:
    """A connection to a real member, which records the names of the keys that the member lists."""

    etcd: Grpc
    searches: dict = field(default_factory=dict)
    listed: list = field(default_factory=list)
    filtered: list = field(default_factory=list)
    """For each request that asks only for new keys, the number of keys in its range. etcd loads them all to filter them."""
    after_page: object = lambda: None
    """Called after each page of names, so that a test can act in the middle of a listing."""

    def ask(self, path, body):
        answer = self.etcd.ask(path, body)
        if body.get("keys_only") and "range_end" in body:
            self.listed += [b64decode(pair["key"]) for pair in answer.get("kvs", ())]
            self.after_page()
        if "min_create_revision" in body:
            self.filtered.append(answer.get("count", 0))
        return answer

    def put(self, *names, value=b""):
        for name in names:
            self.etcd.ask("/v3/kv/put", {"key": to_base64(name), "value": to_base64(value)})

    def start_patroni(self, prefix):
        """Write the keys of a Patroni cluster, and return their names."""
        pairs = patroni_keys.keys({"a": patroni_keys.member("primary")}, prefix, leader="a")
        for pair in pairs:
            self.put(pair.key, value=pair.value)
        return sorted(pair.key for pair in pairs)

    def find(self):
        """Search, and return the prefixes of the scopes. `listed` then has only what this search has listed."""
        self.listed.clear()
        return set(find_scopes(self, self.searches))


@pytest.fixture
def member(request, programs, tmp_path, monkeypatch):
    monkeypatch.setattr(keys, "NAMES_PAGE", 10)
    version = getattr(request, "param", FOR_TESTS[0])
    with running_etcd(programs(version), tmp_path / "data") as (process, client):
        assert wait_for_leader(process, client)
        host, port = client.split(":")
        with closing(Grpc(LoopbackHost().dial(host, int(port), PATIENCE), None, host, PATIENCE)) as etcd:
            member = Member(etcd)
            member.put(*UNRELATED_KEYS, b"/registry/", b"/registry/leases/a/leader", b"/registry/\xff")
            yield member


def test_patroni_is_found_in_every_other_namespace(member):
    prefixes = {b"/a/", b"/registry-a/", b"/registry.a/", b"/registry0/", b"/service/registry/", b"\xff/a/"}
    written = [key for prefix in prefixes for key in member.start_patroni(prefix)]
    assert member.find() == prefixes
    assert member.listed == sorted([*UNRELATED_KEYS, *written])


@pytest.mark.parametrize("member", FOR_TESTS, indirect=True)
def test_a_later_search_lists_only_new_keys_even_after_a_compaction(member):
    assert member.find() == set()

    written = member.start_patroni(b"/jobs/10/")
    # The unrelated keys are only overwritten, so they are not new.
    member.put(*UNRELATED_KEYS, b"/registry/new")
    _, revision = keys.present_revision(member)
    member.etcd.ask("/v3/kv/compaction", {"revision": revision})
    assert member.find() == {b"/jobs/10/"}
    assert member.listed == written
    assert max(member.filtered) <= keys.NAMES_PAGE + len(written)

    member.put(b"/registry/newer")
    assert member.find() == {b"/jobs/10/"}
    assert member.listed == []


def test_the_first_key_written_after_a_search_is_seen(member):
    member.put(b"/a/config", value=b'{"ttl": 30}')
    assert member.find() == set()
    member.put(b"/a/initialize", value=b"7")
    assert member.find() == {b"/a/"}


def test_patroni_that_starts_in_an_already_listed_range_is_found_by_the_next_search(member):
    def start_once():
        member.after_page = lambda: None
        member.start_patroni(b"/a/")

    member.after_page = start_once
    assert member.find() == set()
    assert member.find() == {b"/a/"}


def test_an_interrupted_listing_is_repeated(member):
    def fail():
        raise ConnectionError

    member.start_patroni(b"/service/a/")
    member.after_page = fail
    with pytest.raises(ConnectionError):
        member.find()
    member.after_page = lambda: None
    assert member.find() == {b"/service/a/"}


@pytest.mark.parametrize(
    ("id_offset", "revision_offset"),
    [pytest.param(1, 0, id="another cluster"), pytest.param(0, 1, id="older data")],
)
def test_cached_search_of_other_data_is_ignored(member, id_offset, revision_offset):
    """The cached search found nothing. But it is of another cluster, or of a revision that this data has not reached."""
    member.start_patroni(b"/a/")
    cluster_id, revision = keys.present_revision(member)
    member.searches[cluster_id + id_offset] = Search(revision + revision_offset)
    assert member.find() == {b"/a/"}
