"""Operators change hosts by hand. Following the advice makes the cluster healthy again each time, on the same nodes.

A *situation* is a function that makes one such change. Its advice leaves the cluster healthy for the next one.
`follow_advice.follow` runs `status` and each advised command until the cluster is healthy, and returns those commands.
"""

import json
import re
from collections.abc import Callable, Mapping

import pytest

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Lab
from tests.cluster import drive, follow_advice, saved_cluster

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

DATA = "/var/lib/etcd"
UNIT = "/etc/systemd/system/etcd.service"
# Edits the unit to use the data directory $1, and restarts etcd.
SET_DATA_DIR = f"""sed -i "s#--data-dir={DATA}#--data-dir=$1#" {UNIT}
systemctl daemon-reload; systemctl restart --no-block etcd; sleep 3"""

AWAIT_HEALTHY = (
    "for try in $(seq 60); do etcdctl.sh endpoint health >/dev/null 2>&1 && exit; sleep 1; done; exit 1"
)


def change_data_directories(lab: Lab) -> None:
    """Two units were edited to use other data directories. n2 cannot start, and n3 starts empty in the new directory."""
    execute(lab.node("n2"), SET_DATA_DIR, "/srv/etcd")
    execute(lab.node("n3"), SET_DATA_DIR, f"{DATA}/default")
    execute(lab.node("n3"), AWAIT_HEALTHY)


def overwrite_binary(lab: Lab) -> None:
    """The etcd binary was overwritten with a file that is no program."""
    overwrite = "f=$(readlink -f /usr/local/bin/etcd); rm $f; echo half >$f; chmod 755 $f"
    execute(lab.node("n2"), f"{overwrite}; systemctl restart --no-block etcd; sleep 2")


def replace_disk(lab: Lab) -> None:
    """The disk was replaced, and the new one is empty and belongs to root."""
    execute(lab.node("n2"), f"systemctl stop etcd; rm -r {DATA}; mkdir -m 755 {DATA}")


def start_another_etcd(lab: Lab) -> None:
    """Somebody started another etcd by hand, which now has the ports."""
    start = "systemd-run -q /usr/local/bin/etcd --name=own --data-dir=/srv/own"
    execute(lab.node("n2"), f"systemctl stop etcd; {start}; sleep 2")


def run_as_root(lab: Lab) -> None:
    """Somebody ran etcd as root on a member's data."""
    execute(
        lab.node("n2"), f"systemctl stop etcd; chown -R root: {DATA}/member; systemctl start --no-block etcd"
    )


def remove_and_add_member(lab: Lab) -> None:
    """Somebody removed a member with etcdctl, and added it again: its host still has the removed member's data."""
    members = json.loads(drive.must(lab, "etcdctl", "-c", "member list -w json").out)["members"]
    member = next(member for member in members if member["name"] == "n3")
    remove = f"etcdctl.sh member remove {member['ID']:x} 2>/dev/null"  # etcd refuses while the peer connections are new
    add = f"etcdctl.sh member add n3 --peer-urls={member['peerURLs'][0]}"
    execute(lab.node("n1"), f"for try in $(seq 20); do {remove} && break; sleep 1; done; {add}")


def copy_data(lab: Lab) -> None:
    """Somebody gave a host the data of another member, to mend it."""
    n2 = lab.node("n2")
    n3 = lab.node("n3")
    execute(n3, f"systemctl stop etcd; rm -r {DATA}/member")
    data = execute(n2, f"systemctl stop etcd; tar -C {DATA} -czf - member | base64 -w0; systemctl start etcd")
    piece_size = 1 << 16  # an argument's size is limited
    for offset in range(0, len(data), piece_size):
        execute(n3, 'printf %s "$1" >>/run/copy', data[offset : offset + piece_size])
    execute(n3, f"base64 -d /run/copy | tar -C {DATA} -xzf -; rm /run/copy")


def reinstall_host(lab: Lab) -> None:
    """A host was reinstalled, and has new SSH host keys."""
    keys = "rm /etc/ssh/ssh_host_*; ssh-keygen -A >/dev/null; systemctl restart ssh"
    execute(lab.node("n3"), f"{drive.MAKE_BLANK}\n{keys}")


def change_port(lab: Lab) -> None:
    """The inventory names a port that the cluster does not have yet."""
    drive.edit(lab, ports="{client: 2479}")


AdviceBySituation = Mapping[Callable[[Lab], None], tuple[str, ...]]
"""Situations, and the commands with which the advice for each begins."""

MEMBER_CHANGES: AdviceBySituation = {
    copy_data: ("replace-node --name n3",),
    remove_and_add_member: ("replace-node --name n3",),
    reinstall_host: ("ssh-keygen", "ssh", "replace-node --name n3"),
    # After this command the member starts by itself, or a `deploy` starts it.
    run_as_root: (f"sudo chown -Rh etcd: {DATA}/member && sudo -u etcd chmod -R u+rwX {DATA}/member",),
    change_data_directories: ("deploy", "replace-node --name n3"),
}
HOST_CHANGES: AdviceBySituation = {
    overwrite_binary: ("deploy",),
    replace_disk: ("replace-node --name n2",),
    change_port: ("deploy",),
}


@pytest.mark.parametrize(
    "situations", [pytest.param(MEMBER_CHANGES, id="members"), pytest.param(HOST_CHANGES, id="hosts")]
)
def test_advice_fixes_a_series_of_manual_changes_without_data_loss(
    lab3: Lab, situations: AdviceBySituation
) -> None:
    saved_cluster.restore(lab3)
    first, *_ = lab3.nodes
    for situation, expected in situations.items():
        drive.put(first, "precious", situation.__name__)
        situation(lab3)
        commands = follow_advice.follow(lab3)

        # Drop the arguments that differ from run to run.
        shortened = [re.sub(r"^(ssh-keygen|ssh) .*", r"\1", command) for command in commands]
        assert shortened[: len(expected)] == [*expected]
        assert all(drive.get(node, "precious") == situation.__name__ for node in lab3.nodes)


def test_deploy_names_the_process_that_has_taken_a_members_ports(lab3: Lab) -> None:
    saved_cluster.restore(lab3)
    start_another_etcd(lab3)
    kill, *_ = follow_advice.follow(lab3, "deploy")
    assert re.fullmatch(r"sudo kill \d+", kill)


def test_advice_for_data_that_root_owns_changes_the_owner_of_no_other_file(lab3: Lab) -> None:
    saved_cluster.restore(lab3)
    n2 = lab3.node("n2")
    execute(n2, f"install -m 400 /dev/null {DATA}/notes; chown root: {DATA}; chmod 755 {DATA}")
    run_as_root(lab3)
    assert follow_advice.follow(lab3)[0].startswith("sudo chown")
    assert execute(n2, f"stat -c '%U %a' {DATA}/notes").strip() == "root 400"
