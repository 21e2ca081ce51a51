"""What blocks an in-place restore of an attached cluster, and the hosts' record of such a restore.

An *attached* cluster is one that somebody else, its *owner*, has installed. A restore of it is a *run*, which each host
records in two files: the unfinished run, and the last finished one. A run lists every ID that the cluster has had, and
each restore adds one.
"""

import base64
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from urllib.parse import urlsplit

import pytest

from etcdctl_remote.desired.inventory import editing, reader
from etcdctl_remote.engine.installation.discovery.found import FoundEtcd
from etcdctl_remote.engine.installation.discovery.platforms import BY_UNIT
from etcdctl_remote.errors import Refused
from etcdctl_remote.features.attach.installation.locate import Located
from etcdctl_remote.features.attach.installation.owners_only import refuse_owners_restore
from etcdctl_remote.features.attach.installation.record import RestoreRun, Restores, read_restores, write_step
from etcdctl_remote.features.attach.installation.session import connect_members
from etcdctl_remote.features.attach.installation.stop_checks import obstacles_to_new_data
from etcdctl_remote.observed.data.v2_store import is_v2_on
from etcdctl_remote.observed.state import HostState
from etcdctl_remote.remote.fleet import Fleet
from etcdctl_remote.remote.runners import KUBEADM_ETCD, Container, Unit
from tests.simulation.fake_hosts import fake_session

INVENTORY = 'cluster: k8s\nmanaged: false\ncluster_id: a\nversion: "3.6.18"\nnodes: {n1: 192.0.2.1}\n'
CLUSTER = reader.parse(INVENTORY, Path("inventory.yaml"))
UNIT = Unit("etcd.service")
FIRST_RUN = RestoreRun(task="restore", source="a.db", stamp="20260102T030405", nodes=("n1",), ids=(0xA, 0xB))
# The later run, because it lists more cluster IDs, although its stamp is earlier.
SECOND_RUN = replace(FIRST_RUN, stamp="20250102T030405", ids=(0xA, 0xB, 0xC))


def member(runner=UNIT, flags=None, **options):
    """Return a member with its data in /d. `runner` is what starts it, and `options` are fields of `FoundEtcd`."""
    return Located(
        FoundEtcd(runner, {"data-dir": "/d", **(flags or {})}, **options), urlsplit("https://127.0.0.1:2379")
    )


@pytest.mark.parametrize(
    ("located", "facts", "message"),
    [
        pytest.param(member(flags={"wal-dir": "/w"}), {}, "Keep that setting", id="a separate log directory"),
        pytest.param(
            member(differs_from_unit=("data-dir",)), {}, "differ in data-dir", id="the unit was edited"
        ),
        pytest.param(
            member(user="etcd"),
            {"owner": "0", "user": "101"},
            "`sudo chown etcd /d`",
            id="another user owns the data",
        ),
        pytest.param(member(KUBEADM_ETCD), {}, "kubelet does not run", id="a pod without kubelet"),
        pytest.param(
            member(),
            {"other_database": "/e/member/snap/db"},
            "and not the data in /d",
            id="another database is open",
        ),
        pytest.param(
            member(former_data="/e"), {}, "was attached with /e", id="the data directory has changed"
        ),
        pytest.param(
            member(Container("docker", "store")),
            {},
            "only the image knows",
            id="no data directory, and an unknown user in the container",
        ),
        pytest.param(
            member(data_from_inventory=True),
            {},
            "no log there proves",
            id="only the inventory names the data",
        ),
        pytest.param(
            member(),
            {"api_server": "1", "kubelet": "1", "strays": "/m/a b"},
            "`sudo mv -b '/m/a b' /root/`",
            id="a stray manifest",
        ),
    ],
)
def test_obstacles(located, facts, message):
    """`facts` is what the host reports before a restore."""
    (obstacle,) = obstacles_to_new_data(located, HostState("n1"), facts)
    assert message in obstacle


@pytest.mark.parametrize(
    ("located", "advice"),
    [
        pytest.param(
            member(KUBEADM_ETCD, {"data-dir": "/proc/7/root/d"}), "with a volume", id="a pod without a volume"
        ),
        pytest.param(member(platform=BY_UNIT["snap.etcd.etcd.service"]), "Move /d/member aside", id="a snap"),
        pytest.param(
            member(flags={"data-dir": "/k/server/db/etcd"}, platform=BY_UNIT["k3s.service"]),
            "--data-dir=/k`",
            id="k3s",
        ),
        pytest.param(
            member(platform=BY_UNIT["rke2-server.service"]), "systemctl stop rke2-server", id="rke2"
        ),
    ],
)
def test_other_runners_get_their_own_way(located, advice):
    """We do not restore these members, so the refusal tells the owner how to do it."""
    with pytest.raises(Refused) as refused:
        refuse_owners_restore("n1", located)
    assert advice in refused.value.hint


def record(*, unfinished=None, last=None):
    """Return one host's record: its unfinished run, and its last finished one."""
    return unfinished, last


def read(*records):
    """Return what the program concludes from these records of the hosts n0, n1, …."""

    def host(name, runs):
        """Fake a host that answers any command with its two files, as one line of base64 each."""
        files = (write_step(name, "/record", run).files[0].data if run else b"" for run in runs)
        answer = SimpleNamespace(text=b"\n".join(map(base64.b64encode, files)).decode())
        return SimpleNamespace(name=name, run=lambda command: answer)

    fleet = Fleet({f"n{number}": host(f"n{number}", runs) for number, runs in enumerate(records)})
    return read_restores(SimpleNamespace(cluster=CLUSTER, fleet=fleet), strict=True)


def test_the_newest_record_counts_whatever_its_date():
    restores = read(record(last=FIRST_RUN), record(unfinished=SECOND_RUN, last=FIRST_RUN))
    assert restores == Restores(unfinished=SECOND_RUN, last=FIRST_RUN)

    # `returned_hosts` were away when the last run ended, and still have an unfinished one.
    restores = read(record(unfinished=FIRST_RUN), record(last=SECOND_RUN))
    assert restores == Restores(last=SECOND_RUN, returned_hosts=("n0",))


def test_a_host_that_was_away_does_not_open_a_run_again():
    was_away = record(unfinished=SECOND_RUN, last=FIRST_RUN)
    serving = replace(SECOND_RUN, serving=True)  # the same run, once its new data is in place
    restores = read(was_away, record(unfinished=serving, last=FIRST_RUN))
    assert restores == Restores(unfinished=serving, last=FIRST_RUN)

    restores = read(was_away, record(last=SECOND_RUN))
    assert restores == Restores(last=SECOND_RUN, returned_hosts=("n0",))


def test_the_record_of_another_cluster_is_ignored():
    assert read(record(unfinished=replace(FIRST_RUN, ids=(1, 2)))) == Restores()  # the inventory's ID is 0xA


def test_a_stamp_cannot_name_another_path():
    """The stamp of a run becomes part of paths on the host."""
    with pytest.raises(Refused, match="is damaged"):
        read(record(unfinished=replace(FIRST_RUN, stamp="20260102T030405/../..")))


@pytest.mark.parametrize("id", [0xABC, 0x123, 0x1E5])  # YAML could read 123 and 1e5 as numbers
def test_the_inventory_gets_an_id_that_looks_like_a_number(tmp_path, id):
    (path := tmp_path / "inventory.yaml").write_text(INVENTORY)
    editing.set_cluster_id(path, id)
    assert reader.load(path).cluster_id == id


def test_data_that_an_interrupted_run_has_prepared_proves_the_directory():
    """A data directory that only the inventory names is an obstacle, unless an earlier restore has checked it."""
    located = member(data_from_inventory=True)
    assert list(obstacles_to_new_data(located, HostState("n1"), {"prepared": "yes"})) == []


@pytest.mark.parametrize(("flags", "is_on"), [({"enable-v2": "true"}, True), ({"enable-v2": "false"}, False)])
def test_the_v2_api_is_known_from_the_owners_settings(flags, is_on):
    session = connect_members(fake_session(), {"n2": member(flags=flags)})
    assert is_v2_on(session.cluster, ()) is is_on
