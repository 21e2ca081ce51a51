"""From a failed first installation to a healthy cluster, by printed advice alone: it is mended, or replaced.

The fixture `cluster` is an etcd that was installed by hand on n1 to n3. A setup is one member's settings, unit options and
files, and `cluster.working` has a correct one for each node. FAILURES are the wrong first installations, by name.
`follow_status` runs what `status` advises. `start_again` runs the `init` and `deploy --replace` that a task has printed.
"""

from itertools import cycle

import pytest

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import each
from etcdctl_remote.observed.diagnosis.first_identity import FIRST_DATA
from tests.cluster import adopting, attached, debian_packages, drive
from tests.matrix.mistakes import oracle

from .failures import FAILURES, follow_status, install_wrongly, printed_command, start_again

pytestmark = pytest.mark.cluster

# Configures Debian's package. $1 is the node's name, $2 its address, and $3 the member list.
CONFIGURE = """cat >>/etc/default/etcd <<END
ETCD_NAME=$1
ETCD_LISTEN_PEER_URLS=http://$2:2380
ETCD_LISTEN_CLIENT_URLS=http://$2:2379,http://127.0.0.1:2379
ETCD_INITIAL_ADVERTISE_PEER_URLS=http://$2:2380
ETCD_ADVERTISE_CLIENT_URLS=http://$2:2379
ETCD_INITIAL_CLUSTER=$3
END
systemctl restart etcd"""


def assert_deployed(lab):
    status = drive.document(lab, "status")
    assert (status["state"], status["advice"]) == ("healthy", [])
    drive.assert_converged(lab)


@pytest.mark.parametrize("name", FAILURES)
def test_the_installation_is_mended(cluster, name):
    failure = FAILURES[name]
    install_wrongly(cluster, failure)
    adopting.attach(cluster.lab)
    advice = " ".join(attached.status(cluster.lab)["advice"])
    assert failure.named in advice
    # If the members have stored the mistake in their data, `status` must also advise moving that data aside.
    assert (FIRST_DATA in advice) == failure.keeps_identity

    cluster.edit(cluster.working)
    follow_status(cluster.lab)
    oracle.write_key(cluster)
    attached.run(cluster.lab, "restart -y")
    assert oracle.etcdctl(cluster, "get", oracle.KEY).split() == [oracle.KEY, "kept"]


# The failures take turns in which task the operator tries first.
@pytest.mark.parametrize(("name", "first_task"), list(zip(FAILURES, cycle(("attach", "adopt")))))
def test_the_installation_is_replaced(cluster, name, first_task):
    lab = cluster.lab
    install_wrongly(cluster, FAILURES[name])
    done = adopting.inspect_hosts(lab, task=first_task)
    printed_command(done, "status")  # asserts that it was printed
    start_again(lab, done)
    assert_deployed(lab)
    for node in lab.nodes:
        # The old files were renamed, with a date as their suffix. `ls` fails if one is missing.
        execute(node, "ls -d /etc/etcd.2*/ssl/ca.pem /var/lib/etcd.2* /etc/systemd/system/etcd.service.2*")
        execute(node, "ls /usr/local/bin/etcd.2*")


@pytest.fixture
def debian_lab(lab_factory):
    """Three hosts, on each of which Debian's package has started its empty etcd."""
    lab = lab_factory(nodes=3)

    def install(node):
        debian_packages.offer(node, debian_packages.download(lab.os))
        execute(node, "apt-get update -qq && apt-get install -qq -y etcd-server etcd-client >/dev/null 2>&1")

    each(lab.nodes, install)
    yield lab
    each(lab.nodes, lambda node: execute(node, "dpkg --purge etcd-server etcd-client pipexec 2>&1; :"))


def test_debians_package_is_mended_once_it_is_configured(debian_lab):
    lab = debian_lab
    founders = ",".join(f"{node.name}=http://{node.address}:2380" for node in lab.nodes)
    each(lab.nodes, lambda node: execute(node, CONFIGURE, node.name, node.address, founders))
    lab.inventory.unlink()
    printed_command(adopting.attach(lab), "deploy --replace")
    assert "first-identity" in attached.status(lab)["advice_codes"]
    follow_status(lab)


def test_the_empty_etcd_of_debians_package_is_replaced(debian_lab):
    lab = debian_lab
    refused = drive.run(lab, "deploy", "-y")
    printed_command(refused, "attach")
    # `[:2]` is `deploy --replace`, without the other flags that were printed.
    replaced = drive.must(lab, *printed_command(refused, "deploy --replace")[:2], "--confirm", lab.name)
    assert_deployed(lab)

    # The advised removal of the package leaves our cluster intact.
    remove_scripts = printed_command(replaced, "sudo rm")
    purge = printed_command(replaced, "sudo apt-get purge")
    each(lab.nodes, lambda node: execute(node, f"{' '.join(remove_scripts)} && yes | {' '.join(purge)}"))
    assert_deployed(lab)
