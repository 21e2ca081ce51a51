"""On hosts of another cluster, every task first says whose they are, and changes nothing."""

import re
import shutil
from collections.abc import Sequence
from pathlib import Path

import pytest

from etcdctl_remote.features.lab.hosts import execute, write
from etcdctl_remote.features.lab.model import Lab, LabNode, each
from tests import exit_codes
from tests.cluster import drive, saved_cluster
from tests.cluster.status_queries import member_ids
from tests.lab.fixture_types import NEWEST

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

READ_ONLY = ("check", "status", "health", "plan", "certs", "members", "logs", "backup", "versions", "alarms")
CHANGING = (
    ("deploy", "-y"),
    ("start", "-y"),
    ("restart", "-y"),
    ("rotate-certs", "-y"),
    ("defrag", "-y"),
    ("add-node", "--name", "n3", "-y"),
    ("replace-node", "--name", "n3", "-y"),
)
NEED_CONFIRM = ("stop", "destroy", "recover")
"""The tasks that need `--confirm`."""
HARMFUL = ("sudo", "systemctl", "deploy", "start", "restart", "recover", "replace-node")
"""How the commands begin that would stop or replace a serving etcd."""

# The unit of a distribution's package. systemd replaces `%p` with the unit's name, `etcd`.
UNIT = """[Service]
Type=notify
EnvironmentFile=-/etc/default/%p
ExecStart=/usr/bin/etcd
[Install]
WantedBy=multi-user.target
"""
POD = """[Service]
Type=notify
EnvironmentFile=/etc/default/etcd
RootDirectory=/srv/pod
MountAPIVFS=yes
BindPaths=/var/lib/etcd /run/systemd/notify
ExecStart=/etcd
"""
"""An etcd with a file system of its own, as in a container."""
REINSTALL = """systemctl disable --now etcd
rm -r /etc/etcd /opt/etcd /etc/systemd/system/etcd.service /usr/local/bin/etcd*
userdel etcd; groupdel etcd; systemctl daemon-reload
"""
"""Imitates a reinstalled host: only the member's data remains, as on a separate disk."""


def install(lab: Lab, data: str) -> None:
    """Install a cluster without TLS in the layout of the distribution's package, with the release that the nodes have."""
    members = ",".join(f"{node.name}=http://{node.address}:2380" for node in lab.nodes)
    for node in lab.nodes:
        settings = {
            "NAME": node.name,
            "DATA_DIR": data,
            "LISTEN_PEER_URLS": f"http://{node.address}:2380",
            "LISTEN_CLIENT_URLS": f"http://{node.address}:2379,http://127.0.0.1:2379",
            "INITIAL_ADVERTISE_PEER_URLS": f"http://{node.address}:2380",
            "ADVERTISE_CLIENT_URLS": f"http://{node.address}:2379",
            "INITIAL_CLUSTER": members,
        }
        text = "".join(f"ETCD_{name}={value}\n" for name, value in settings.items())
        write(node, "/etc/default/etcd", text.encode())
        write(node, "/lib/systemd/system/etcd.service", UNIT.encode())
        execute(node, 'mkdir -p "$2"; chmod 700 "$2"; cp "/opt/etcd/v$1/etcd" /usr/bin/etcd', NEWEST, data)
    each(lab.nodes, lambda node: execute(node, "systemctl daemon-reload; systemctl start etcd"))


def precious_values(lab: Lab) -> list[str]:
    """Read on every node what was written to the other cluster."""
    script = 'ETCDCTL_API=3 "/opt/etcd/v$1/etcdctl" get precious --print-value-only'
    return [execute(node, script, NEWEST).strip() for node in lab.nodes]


def assert_refused(lab: Lab, *task: str, naming: Sequence[str]) -> None:
    """Assert that a task is refused, names these values for every host, and gives no harmful advice."""
    done = drive.ends(lab, exit_codes.REFUSED, *task)
    for node in lab.nodes:
        assert done.host_codes[node.name] == "not-ours", done
        assert all(value in done.hosts[node.name] for value in naming), done
    advised = [command for command in done.commands if "--replace" not in command]
    assert not any(command.startswith(HARMFUL) for command in advised), done
    # Only `deploy` offers to replace the other etcd.
    assert ("--replace" in done.err) == (task[0] == "deploy"), done


def test_etcd_of_another_installation_is_reported_and_left_running(lab3: Lab) -> None:
    install(lab3, "/var/lib/etcd/default")
    execute(lab3.nodes[0], 'ETCDCTL_API=3 "/opt/etcd/v$1/etcdctl" put precious kept', NEWEST)
    running = (NEWEST, "etcd.service", "/usr/bin/etcd")
    with drive.assert_untouched(lab3, but="/var/lib/etcd/"):
        for task in READ_ONLY:
            assert_refused(lab3, task, naming=running)
        for words in (*CHANGING, *((task, "--confirm", lab3.name) for task in NEED_CONFIRM)):
            assert_refused(lab3, *words, naming=running)
        replacing = ("deploy", "--replace", "--confirm", lab3.name)
        drive.ends(lab3, exit_codes.REFUSED, *replacing, codes="not-replaceable", naming=["precious"])
    assert precious_values(lab3) == ["kept"] * 3
    assert not (lab3.state / "certs").exists()

    drive.stop_members(*lab3.nodes)
    for task in (("status",), ("deploy", "-y")):
        assert_refused(lab3, *task, naming=["etcd.service"])

    def move_into_container(node: LabNode) -> None:
        write(node, "/etc/systemd/system/kv.service", POD.encode())
        execute(
            node,
            "mkdir -p /srv/pod/var/lib/etcd; mv /usr/bin/etcd /srv/pod/; rm /lib/systemd/system/etcd.service",
        )
        execute(node, "systemctl daemon-reload; systemctl start kv")

    each(lab3.nodes, move_into_container)
    for task in (("status",), ("deploy", "-y")):
        assert_refused(lab3, *task, naming=["kv.service"])
    assert precious_values(lab3) == ["kept"] * 3
    each(lab3.nodes, lambda node: execute(node, "systemctl stop kv; rm -r /srv/pod"))


def test_copied_inventory_is_refused_under_another_cluster_name(lab3: Lab, tmp_path: Path) -> None:
    saved_cluster.restore(lab3)
    copy = tmp_path / "inventory.yaml"
    copy.write_text(lab3.inventory.read_text().replace(f"cluster: {lab3.name}", "cluster: other"))
    for task in (*READ_ONLY, "deploy", "start"):
        words = (task, "-y") if task in ("deploy", "start") else (task,)
        done = drive.ends(lab3, exit_codes.REFUSED, *words, codes="not-ours", inventory=copy)
        assert lab3.name in done.hosts["n1"]
    assert not (tmp_path / "backups").exists()
    # Under the right cluster name, these tasks need no certificate store.
    shutil.copy(lab3.inventory, copy)
    for task in ("status", "health", "members", "logs", "backup"):
        drive.must(lab3, task, inventory=copy)


def test_reinstalled_hosts_rejoin_with_their_kept_data(lab3: Lab) -> None:
    saved_cluster.restore(lab3)
    members = member_ids(lab3)
    for count in (1, 2, 3):  # how many hosts are reinstalled at once
        drive.put(lab3.nodes[0], "precious", f"kept {count}")
        each(lab3.nodes[-count:], lambda node: execute(node, REINSTALL))
        drive.deploy(lab3)
        assert drive.get(lab3.nodes[2], "precious") == f"kept {count}"
        assert member_ids(lab3) == members
    drive.assert_converged(lab3)


def test_reinstalled_host_with_unknown_data_is_replaced_by_the_advice(lab3: Lab) -> None:
    saved_cluster.restore(lab3)
    drive.put(lab3.nodes[0], "precious", "kept")
    execute(lab3.nodes[2], REINSTALL)
    # Destroy the head of n3's log, so that nothing says whose data this is.
    execute(
        lab3.nodes[2], "dd if=/dev/zero of=$(echo /var/lib/etcd/member/wal/*.wal) bs=256 count=1 conv=notrunc"
    )
    # Also leave another installation's data directory there, `default`, as Debian's package names it.
    execute(lab3.nodes[2], "cd /var/lib/etcd; mkdir -p default/member/wal; chown -R --reference=. default")

    done = drive.ends(lab3, exit_codes.REFUSED, "deploy", "-y", naming=["`replace-node --name n3`"])
    assert done.host_codes == {"n3": "unknown-data"}
    # Run the advised command, which moves the unknown data to `moved-aside.old`.
    (move_aside,) = re.findall(r"`sudo (sh -c '.*?')`", done.err)
    execute(lab3.nodes[2], move_aside)

    # The directory `default` is not ours, and still blocks the replacement.
    done = drive.ends(lab3, exit_codes.REFUSED, "replace-node", "--name", "n3", "-y")
    assert "/var/lib/etcd" in done.hosts["n3"]
    execute(lab3.nodes[2], "mv /var/lib/etcd/default /tmp/")
    drive.must(lab3, "replace-node", "--name", "n3", "-y")
    assert drive.get(lab3.nodes[2], "precious") == "kept"
    execute(lab3.nodes[2], "test -d /var/lib/etcd/moved-aside.old/member/wal")
    drive.assert_converged(lab3)


def test_a_directory_with_files_of_others_stays_as_it_is(lab3: Lab) -> None:
    foreign_paths = "/etc/etcd /etc/etcd/ssl /etc/etcd/ssl/key /etc/etcd/pki /etc/etcd/pki/ca.pem"
    make = "mkdir -p /etc/etcd/ssl /etc/etcd/pki; echo x | tee /etc/etcd/ssl/key >/etc/etcd/pki/ca.pem"

    def owners_and_modes() -> list[str]:
        return each(lab3.nodes, lambda node: execute(node, f"stat -c '%n %a %U:%G' {foreign_paths}"))

    each(lab3.nodes, lambda node: execute(node, make))
    before = owners_and_modes()
    drive.deploy(lab3)
    drive.put(lab3.nodes[0], "precious", "kept")
    assert owners_and_modes() == before
    drive.must(lab3, "backup")
    drive.must(lab3, "restore", "--from", "latest", "--confirm", lab3.name)
    assert owners_and_modes() == before
    assert drive.get(lab3.nodes[1], "precious") == "kept"
    drive.assert_converged(lab3)
    drive.must(lab3, "destroy", "--confirm", lab3.name)
    assert owners_and_modes() == before
    each(lab3.nodes, lambda node: execute(node, "rm -r /etc/etcd"))
