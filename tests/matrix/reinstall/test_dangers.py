"""`deploy --replace` refuses an installation that was used, and a killed run is finished by the next.

The fixture `cluster` is an etcd that was installed by hand on n1 to n3. A setup is one member's settings, unit options and
files, and `cluster.working` has a correct one for each node. `cluster.client` is a fourth host.
"""

import pytest

from etcdctl_remote.features.lab import access
from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import each
from tests import exit_codes
from tests.cluster import attached, drive, terminal
from tests.lab.fixture_types import NEWEST
from tests.matrix.mistakes.setups import DATA, LOOPBACK

pytestmark = pytest.mark.cluster

PLAIN_URL = f"http://{LOOPBACK}:2377"


def start_single_members(cluster, version, **settings):
    """Start a cluster of one on each host, with a port that needs no certificate."""

    def as_single_member(setup):
        urls = f"{setup.settings['listen-client-urls']},{PLAIN_URL}"
        founder = f"{setup.host.name}={setup.settings['initial-advertise-peer-urls']}"
        return setup.with_settings({"initial-cluster": founder, "listen-client-urls": urls, **settings})

    cluster.create(
        version, "flags", {name: as_single_member(setup) for name, setup in cluster.working.items()}
    )
    each(cluster.lab.nodes, lambda node: execute(node, "systemctl start etcd"))
    access.write_inventory(cluster.lab, NEWEST)


def etcdctl(node, *words, api=3):
    return execute(node, f'ETCDCTL_API={api} etcdctl --endpoints={PLAIN_URL} "$@"', *words)


def assert_refused(lab, node, value):
    """Assert that only this node is named, with this value, and that no etcd was stopped."""
    before = drive.pids(lab)
    done = drive.ends(lab, exit_codes.REFUSED, "deploy", "--replace", "--confirm", lab.name)
    error = done.json()
    assert error["error_code"] == "not-replaceable", done
    assert list(error["hosts"]) == [node], done
    assert value in error["hosts"][node]
    assert "`attach " in error["hint"]
    assert drive.pids(lab) == before


def test_any_sign_of_use_on_one_host_is_refused(cluster):
    lab = cluster.lab
    node = lab.node("n2")
    start_single_members(cluster, "3.4.23", **{"enable-v2": True})

    def wipe_and_restart():
        execute(node, f"systemctl stop etcd && rm -r {DATA}/member && systemctl start etcd")

    # A key, also after it was deleted.
    etcdctl(node, "put", "/only", "key")
    assert_refused(lab, "n2", "/only")
    etcdctl(node, "del", "/only")
    etcdctl(node, "compact", "--physical", "3")  # revision 3 is the deletion, so no trace of the key is left
    assert_refused(lab, "n2", DATA)

    # A key of the v2 API.
    wipe_and_restart()
    etcdctl(node, "--no-sync", "set", "/v2", "key", api=2)
    assert_refused(lab, "n2", "v2")

    # A user.
    wipe_and_restart()
    etcdctl(node, "user", "add", "root:secret")
    assert_refused(lab, "n2", DATA)

    # A member on another host.
    wipe_and_restart()
    etcdctl(node, "member", "add", "far", "--learner", f"--peer-urls=https://{cluster.client.address}:2380")
    assert_refused(lab, "n2", f"https://{cluster.client.address}:2380")


def test_a_key_that_arrives_during_the_question_brings_the_old_units_back(cluster):
    lab = cluster.lab
    start_single_members(cluster, NEWEST)

    def write_then_confirm():
        etcdctl(lab.node("n3"), "put", "/late", "kept")
        return lab.name

    # At the question, a key is written just before the cluster's name is typed.
    question = rf"\({lab.name}\)"  # only the question has the name in brackets
    done = terminal.run(lab, "deploy", "--replace", answers=[(question, write_then_confirm)])
    assert done.code == exit_codes.REFUSED, done
    assert "/late" in done.out
    for node in lab.nodes:
        # The old unit is enabled, and was started again.
        execute(node, 'systemctl is-enabled -q etcd && [ "$(systemctl is-active etcd)" != inactive ]')
    execute(lab.node("n3"), "systemctl start etcd")
    assert etcdctl(lab.node("n3"), "get", "/late").split() == ["/late", "kept"]


def test_a_run_that_is_killed_after_each_kind_of_step_is_finished_by_the_next(cluster):
    lab = cluster.lab
    for node in lab.nodes:
        execute(node, "install -d -o etcd /var/lib/etcd-log")
    start_single_members(cluster, "3.5.37", **{"wal-dir": "/var/lib/etcd-log/wal"})
    # Each run is killed after the step with this title. `*` matches any text.
    for step in (
        "stop etcd",
        "link *",
        "move /var/lib/etcd-log/wal aside*",
        "move /var/lib/etcd aside*",
        "disable *",
    ):
        attached.kill_after(lab, step, f"deploy --replace --confirm {lab.name}")
    drive.must(lab, "deploy", "--replace", "-y")
    drive.assert_converged(lab)
    for node in lab.nodes:
        # The old data and log were renamed, with a date as their suffix. `ls` fails if one is missing.
        execute(node, "ls /var/lib/etcd.2*/member/snap/db /var/lib/etcd-log/wal.2*/*.wal")
