"""Real applications, set up from the delivered files, keep working through every task.

The applications are Patroni, Kubernetes' API server and Prometheus, all on n6. With `newest`, a newer Patroni replaces
Debian's. Only what a plan advises is done by hand.
"""

import re
import time

import pytest

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import each
from tests.cluster import applications, drive
from tests.cluster import declared_clients as clients
from tests.cluster.folders import assert_refused
from tests.cluster.patroni_pair import SCOPE
from tests.lab import faults
from tests.reporting import SUMMARY_LINE
from tests.waiting import until

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled, pytest.mark.alone]


@pytest.mark.parametrize(
    ("os", "newest", "versions"),
    [
        pytest.param("debian12", True, ("3.6.18", "3.7.5"), id="newest"),
        # Debian's versions of Patroni fail with later patches of etcd, and with Debian's own 3.5.16; the plan says so.
        pytest.param("debian12", False, ("3.4.23", "3.5.21"), id="debian12"),
        pytest.param("debian13", False, ("3.4.23", "3.5.21"), id="debian13"),
    ],
)
def test_applications_last_through_every_task(lab_factory, release, record_property, os, newest, versions):
    old_version, new_version = versions
    release(new_version)
    lab = lab_factory(nodes=6, version=old_version, os=os)
    host = lab.node("n6")
    confirm = ("--confirm", lab.name)
    drive.list_only_nodes(lab, "n1", "n2", "n3")
    with applications.install_programs(lab, host, newest=newest) as patroni_version:
        clients.declare(lab, **applications.inventory_clients(host))
        drive.deploy(lab)
        applications.start(lab, host)

        def task(*words, before=lambda: None, run=drive.must):
            """Call `before`, run a task, and assert that the applications still work."""
            since = time.time()
            before()
            done = run(lab, *words)
            gap = applications.assert_working(host, words[0], since)
            command = " ".join(word for word in words if word != lab.name)
            record_property(
                SUMMARY_LINE,
                f"{patroni_version}: {command}: {done.seconds:.0f} s, longest gap in SQL {gap:.1f} s",
            )
            return done

        clients.declare(lab, auth=True, **applications.inventory_clients(host))
        task("deploy", "-y")
        # With the newest programs auth is on now. With Debian's, only Patroni's user is checked.
        if newest:
            auth_is_on, _ = clients.auth_state(lab.nodes[0])
            assert auth_is_on
        else:
            assert "pg" in clients.users(lab.nodes[0])

        task("rotate-certs", "--force", "-y")
        task("rotate-certs", "--ca", "-y")
        restarted = task("restart", "-y", run=clients.run_with_canary)
        assert (SCOPE in restarted.err) is (not newest)  # only for etcd 3.4 is Patroni paused
        task("upgrade", "--to", new_version, *confirm, *(() if newest else ("--allow", "known-bugs")))
        drive.must(lab, "backup")

        # Change the members.
        drive.list_only_nodes(lab, "n1", "n2", "n3", "n4")
        if patroni_version == "patroni 3.0.2":
            # A new member gets a user in etcd, which invalidates all tokens. This Patroni keeps using its old one.
            assert "#2911" in assert_refused(lab, "locks-out", "add-node", "-y")["error"]  # Patroni's issue
            drive.list_only_nodes(lab, "n1", "n2", "n3")
            members = lab.nodes[:3]
        else:
            task("add-node", "-y")
            drive.list_only_nodes(lab, "n1", "n2", "n3", "n4", "n5")
            task("replace-node", "--name", "n3", "--with", "n5", "-y")
            members = [lab.node(name) for name in ("n1", "n2", "n4", "n5")]

        # Restore and recover.
        assert SCOPE in task("restore", "--from", "latest", *confirm).err
        applications.enable_failsafe_mode(host)
        task("recover", *confirm, before=lambda: lose_between_cycles(host, members[-2:]))

        if newest:
            task("rotate-certs", "--passwords", "-y")
        else:
            # The plan names an issue of Patroni that this version of etcd would bring out.
            assert re.search("#3573|#3525", drive.must(lab, "upgrade", "--to", "3.5.37", "-n").out)

        drive.assert_converged(lab)
        # Prometheus scrapes exactly the present members.
        up = dict.fromkeys((node.address for node in members), "up")
        until(
            lambda: applications.target_health(host) == up,
            lambda: applications.target_health(host),
            pause=1.0,
        )


def lose_between_cycles(host, nodes):
    """Patroni 3.0 skips its failsafe mode if etcd fails between the read and the lease renewal of one cycle."""
    applications.await_patroni_cycle(host, "before the loss")
    each(nodes, lose_data)


def lose_data(node):
    faults.kill(node)
    execute(node, "systemctl stop etcd; rm -rf /var/lib/etcd/*")
