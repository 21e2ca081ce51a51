"""`attach` for members that have never formed a cluster, and the tasks that follow it.

The hosts h1 to h3 should run the members n1 to n3. Where the flags do not tell a host's member or address, the inventory
uses the host's own name.
"""

from dataclasses import replace
from types import SimpleNamespace
from urllib.parse import urlsplit

import pytest

from etcdctl_remote.desired.inventory import reader
from etcdctl_remote.desired.inventory.init import SshFlags
from etcdctl_remote.desired.inventory.model import MemberPlace, Version
from etcdctl_remote.engine.installation.discovery.found import FoundEtcd
from etcdctl_remote.engine.session.user_interface import UserInterface
from etcdctl_remote.errors import Refused
from etcdctl_remote.features.adoption.write_inventory import LookRequest
from etcdctl_remote.features.attach import attach
from etcdctl_remote.features.attach import views as view
from etcdctl_remote.features.attach.installation.access import Access
from etcdctl_remote.features.attach.installation.connections import AttachedMember
from etcdctl_remote.observed.host.file_state import Marker
from etcdctl_remote.observed.state import ClusterState, HostState
from etcdctl_remote.remote.fleet import Fleet
from etcdctl_remote.remote.runners import Unit
from tests.simulation.attached import AttachedSession
from tests.simulation.rebuilds import Operator, new_operator

HOSTS = ("h1", "h2", "h3")
URLS = tuple(f"http://10.0.0.{number}:2380" for number in (1, 2, 3))
SAME_URLS = URLS[:1] * 3
NAMES = ("n1", "n2", "n3")
ADDRESSES = {"n1": "10.0.0.1", "n2": "10.0.0.2", "n3": "10.0.0.3"}


def settings(names=NAMES, urls=URLS, listed=NAMES, listed_urls=URLS):
    """Return each member's flags: its own name and peer URL, and the `initial-cluster` that all of them share.

    That list pairs the names in `listed` with `listed_urls`.
    """
    initial = ",".join(f"{name}={url}" for name, url in zip(listed, listed_urls, strict=True))
    return [
        {"name": name, "data-dir": "/d", "initial-advertise-peer-urls": url, "initial-cluster": initial}
        for name, url in zip(names, urls, strict=True)
    ]


@pytest.fixture
def attach_members(tmp_path, monkeypatch):
    """Return a function that attaches to stopped members with these flags and cluster IDs (0: none).

    No host is contacted.
    """

    def run(flags, cluster_ids=(0, 0, 0), hosts=HOSTS, **etcd_fields):
        endpoint = urlsplit("http://127.0.0.1:2379")
        members = {
            host: AttachedMember(FoundEtcd(Unit("etcd.service"), each, **etcd_fields), endpoint, Access())
            for host, each in zip(hosts, flags, strict=True)
        }
        markers = {
            host: Marker("prod", cluster_id, member_id=1, name=host) if cluster_id else None
            for host, cluster_id in zip(hosts, cluster_ids, strict=True)
        }
        state = ClusterState({host: HostState(host, marker=marker) for host, marker in markers.items()})
        # Replace all that would contact a host, so that `attach` sees these members and this state.
        observer = SimpleNamespace(version=lambda state: Version(3, 6, 18))
        monkeypatch.setattr(Fleet, "connect", lambda *_, **__: (Fleet({}), {}))
        monkeypatch.setattr(attach.Session, "require_a_host", lambda _: None)
        monkeypatch.setattr(attach, "find_members", lambda session, refuse: (session, members))
        session = SimpleNamespace(observe=lambda: state, observer=observer)
        monkeypatch.setattr(attach, "connect_members", lambda *_: session)
        request = LookRequest("prod", hosts, SshFlags(), None)
        return attach.attach(
            tmp_path / "prod.yaml", request, attach.MemberChoice(None, MemberPlace()), UserInterface()
        )

    return run


@pytest.mark.parametrize(
    # `nodes` has the name and the advertised address of each node in the written inventory.
    ("flags", "nodes"),
    [
        pytest.param(settings(), ADDRESSES, id="right flags"),
        pytest.param(settings(names=("n1",) * 3), ADDRESSES, id="all have one name"),
        pytest.param(settings(names=("n2", "n2", "n3")), ADDRESSES, id="a name twice"),
        pytest.param(
            settings(names=("etcd",) * 3, listed=("etcd",) * 3),
            {"h1": "h1", "h2": "h2", "etcd": "10.0.0.3"},
            id="one name in the list too",
        ),
        pytest.param(
            settings(urls=SAME_URLS), {"n1": "10.0.0.1", "n2": "h2", "n3": "h3"}, id="all have one URL"
        ),
        pytest.param(
            settings(urls=SAME_URLS, listed_urls=SAME_URLS),
            dict(zip(NAMES, HOSTS, strict=True)),
            id="one URL in the list too",
        ),
        pytest.param(
            settings(names=("n1",) * 3, urls=SAME_URLS),
            dict(zip(HOSTS, HOSTS, strict=True)),
            id="all are copies of n1",
        ),
        pytest.param(
            settings(listed_urls=(*URLS[:2], "http://10.0.0.9:2380")),
            {**ADDRESSES, "n3": "h3"},
            id="wrong URL in the list",
        ),
    ],
)
def test_members_without_a_log_get_a_usable_inventory(attach_members, flags, nodes):
    result = attach_members(flags)
    cluster = reader.load(result.cluster.source)
    assert cluster.cluster_id is None
    assert {node.name: node.advertised for node in cluster.nodes} == nodes
    assert [node.host for node in cluster.nodes] == list(HOSTS)
    assert view.table(result)
    assert view.document(result)["cluster_id"] is None


def test_hosts_behind_forwarded_ports_keep_their_own_addresses(attach_members):
    ports = tuple(f"127.0.0.1:{port}" for port in (2201, 2202, 2203))
    result = attach_members(settings(names=("etcd",) * 3, listed=("etcd",) * 3), hosts=ports)
    assert [node.address for node in result.cluster.nodes] == list(ADDRESSES.values())


@pytest.mark.parametrize(("cluster_ids", "chosen"), [((1, 2, 3), None), ((1, 2, 0), None), ((1, 2, 2), 2)])
def test_peers_get_a_cluster_id_only_from_a_majority(attach_members, cluster_ids, chosen):
    assert attach_members(settings(), cluster_ids).cluster.cluster_id == chosen


def test_hosts_of_different_clusters_are_still_refused(attach_members):
    """Each member lists only localhost, so each has formed a cluster of its own."""
    alone = ("http://localhost:2380",) * 3
    with pytest.raises(Refused, match="different clusters"):
        attach_members(settings(urls=alone, listed_urls=alone), cluster_ids=(1, 2, 3))


def test_an_empty_directory_that_no_etcd_uses_is_still_refused(attach_members):
    with pytest.raises(Refused, match="hold no member"):
        attach_members(settings(), data_from_inventory=True)  # only an inventory says where the data is


class RememberingSession(AttachedSession):
    """A session that keeps its last observation, as a real session does."""

    def observe(self, *arguments):
        state = super().observe(*arguments)
        self.contact.last_seen.update(state.hosts)
        return state


class WithoutId(Operator):
    """An operator whose inventory has no `cluster_id` until a task writes it."""

    def session(self):
        session = RememberingSession(**vars(super().session()))
        written = reader.load(session.cluster.source)
        return replace(
            session, cluster=replace(session.cluster, cluster_id=written.cluster_id, attach=written.attach)
        )

    @property
    def cluster_id(self):
        return self.session().cluster.cluster_id


@pytest.fixture
def operator(tmp_path, monkeypatch):
    operator = WithoutId(**vars(new_operator("attached", tmp_path, monkeypatch)))
    operator.deployment.cluster.source.write_text(
        'cluster: demo\nmanaged: false\nversion: "3.6.18"\nnodes: {n1: h1, n2: h2, n3: h3}\n'
        "attach: {members: {n1: {data_dir: /var/lib/etcd}}}\n"
    )
    return operator


def stop_and_delete_logs(world, *names):
    """Stop all members, and delete the write-ahead logs of these, so that they have no data."""
    world.stop_all()
    for name in names:
        world.machines[name].log = None


def test_start_forms_the_cluster_and_writes_its_id(operator):
    stop_and_delete_logs(operator.world, *NAMES)
    operator.allow = "starts-empty"
    assert "starts as a new member" in " ".join(operator.start().note_texts)
    assert operator.world.observe().cluster_ids == {operator.cluster_id: NAMES}
    stop_and_delete_logs(operator.world, *NAMES)  # with a known ID, the same state means lost data
    with pytest.raises(Refused):
        operator.start()


def test_no_member_starts_empty_beside_a_log_that_had_a_leader(operator):
    stop_and_delete_logs(operator.world, "n1", "n2")
    with pytest.raises(Refused):
        operator.start()


def test_no_member_starts_empty_in_another_directory(operator):
    source = operator.deployment.cluster.source
    source.write_text(source.read_text().replace("/var/lib/etcd", "/srv/etcd"))
    stop_and_delete_logs(operator.world, *NAMES)
    with pytest.raises(Refused):
        operator.start()


@pytest.mark.parametrize("has_run", [True, False])
def test_a_crashing_member_starts_empty_only_if_the_cluster_has_never_seen_it(operator, has_run):
    world = operator.world
    world.stop("n3")
    world.machines["n3"].log = None
    world.machines["n3"].looping = True  # systemd restarts its etcd again and again
    if not has_run:
        world.history.remove("n3")  # n3 has never had data
    operator.start()
    assert world.machines["n3"].running != has_run


def test_a_killed_restore_is_found_and_finished_without_an_id(operator):
    operator.kill_before("Start", WithoutId.restore)
    assert not operator.note().done  # the hosts' record of the restore
    operator.start()
    operator.assert_serves("first")  # the key in the restored backup
    assert operator.world.observe().cluster_ids == {operator.cluster_id: NAMES}
