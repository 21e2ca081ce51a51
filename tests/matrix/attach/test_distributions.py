"""k3s, RKE2, k0s and the snap, each imitated by a real etcd in its file layout.

An *attached* cluster is one that another tool still manages. `attached.run` runs a task, and asserts its exit code.
"""

import pytest

from etcdctl_remote.features.lab.hosts import execute
from tests import exit_codes
from tests.cluster import adopting, attached, containers, distributions, drive
from tests.cluster.distributions import DISTRIBUTIONS

pytestmark = pytest.mark.cluster

# For each distribution, a part of the refusal of `restore`, which explains the distribution's own way.
RESTORE_HINTS = {
    "k3s": "--etcd-s3=false",
    "RKE2": "rke2-killall.sh",
    "k0s": "k0s restore",
    "snap": "--initial-cluster-token",
}


@pytest.fixture(scope="module")
def host(tmp_path_factory):
    """Yield a lab of one node, which all distributions use in turn."""
    with containers.lab(tmp_path_factory.mktemp("distributions")) as lab:
        yield lab


@pytest.fixture(params=DISTRIBUTIONS)
def name(request, host):
    """Start a distribution's etcd on that node, and yield the distribution's name."""
    attached.remove_local_files(host)
    distributions.start(host.nodes[0], DISTRIBUTIONS[request.param])
    yield request.param
    distributions.remove(host.nodes[0], DISTRIBUTIONS[request.param])


def test_a_member_is_found_and_saved_while_stopped_and_its_alarm_is_resolved_once_it_runs(host, name):
    distribution = DISTRIBUTIONS[name]
    execute(host.nodes[0], f"systemctl stop {distribution.unit}")
    assert distribution.data in adopting.attach(host).out
    assert "ready to serve" in attached.run(host, "logs --lines 200").out  # etcd's words
    backup = attached.save_stopped(host)
    refused = attached.run(host, f"restore --from {backup} -y", code=exit_codes.REFUSED)
    assert RESTORE_HINTS[name] in refused.err
    # `status` advises a command that starts the distribution's unit, and `follow_status` runs it.
    assert distribution.unit in attached.follow_status(host)
    attached.await_healthy(host)

    containers.fill_database(host, distribution.etcdctl)
    resolved = attached.run(host, f"alarms.resolve --confirm {host.name}")
    # The snap is only etcd. The other three are distributions of Kubernetes.
    # So only they have an API server that the task must mention.
    assert ("API server" in resolved.out + resolved.err) == (name != "snap")
    if name == "k3s":  # the other tasks are tried with one distribution only
        assert "metrics" not in str(drive.run(host, "diagnose", "-o", "json").json()["not_seen"])
        assert "k3s certificate rotate" in str(drive.run(host, "certs", "--within", "9999d"))
        attached.watch_until_healthy(host)
