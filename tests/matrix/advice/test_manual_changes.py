"""Operators change hosts by hand. Following the advice makes the cluster healthy again each time, on the same nodes.

Each situation leaves the cluster healthy for the next one.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Mapping

import pytest

from etcdctl_remote.lab.hosts import execute
from etcdctl_remote.lab.model import Lab, LabNode
from tests.cluster import drive, follow_advice, saved_cluster

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

DATA = "/var/lib/etcd"
UNIT = "/etc/systemd/system/etcd.service"
SEND = f"""sed -i "s#--data-dir={DATA}#--data-dir=$1#" {UNIT}
systemctl daemon-reload; systemctl restart --no-block etcd; sleep 3"""

SERVES = "for try in $(seq 60); do etcdctl.sh endpoint health >/dev/null 2>&1 && exit; sleep 1; done; exit 1"


def sent_away(lab: Lab) -> None:
    """Two units were edited to use other data directories. One member starts empty there, and the other cannot start."""
    execute(lab.node("n2"), SEND, "/srv/etcd")
    execute(lab.node("n3"), SEND, f"{DATA}/default")
    execute(lab.node("n3"), SERVES)


def spoilt_program(lab: Lab) -> None:
    """The etcd binary was overwritten with a file that is no program."""
    program = "f=$(readlink -f /usr/local/bin/etcd); rm $f; echo half >$f; chmod 755 $f"
    execute(lab.node("n2"), f"{program}; systemctl restart --no-block etcd; sleep 2")


def new_disk(lab: Lab) -> None:
    """The disk was replaced, and the new one is empty and belongs to root."""
    execute(lab.node("n2"), f"systemctl stop etcd; rm -r {DATA}; mkdir -m 755 {DATA}")


def second_member(lab: Lab) -> None:
    """Somebody started another etcd by hand, which now has the ports."""
    own = "systemd-run -q /usr/local/bin/etcd --name=own --data-dir=/srv/own"
    execute(lab.node("n2"), f"systemctl stop etcd; {own}; sleep 2")


def tried_as_root(lab: Lab) -> None:
    """Somebody ran etcd as root on a member's data."""
    execute(
        lab.node("n2"), f"systemctl stop etcd; chown -R root: {DATA}/member; systemctl start --no-block etcd"
    )


def added_again(lab: Lab) -> None:
    """Somebody removed a member with etcdctl, and added it again: its host has the data of the former one."""
    listed = json.loads(drive.must(lab, "etcdctl", "-c", "member list -w json").out)["members"]
    member = next(member for member in listed if member["name"] == "n3")
    remove = f"etcdctl.sh member remove {member['ID']:x} 2>/dev/null"  # etcd refuses while the peer connections are new
    add = f"etcdctl.sh member add n3 --peer-urls={member['peerURLs'][0]}"
    execute(lab.node("n1"), f"for try in $(seq 20); do {remove} && break; sleep 1; done; {add}")


def copied_data(lab: Lab) -> None:
    """Somebody gave a host the data of another member, to mend it."""
    two = lab.node("n2")
    three = lab.node("n3")
    execute(three, f"systemctl stop etcd; rm -r {DATA}/member")
    data = execute(
        two, f"systemctl stop etcd; tar -C {DATA} -czf - member | base64 -w0; systemctl start etcd"
    )
    for at in range(0, len(data), 1 << 16):
        execute(three, 'printf %s "$1" >>/run/copy', data[at : at + (1 << 16)])
    execute(three, f"base64 -d /run/copy | tar -C {DATA} -xzf -; rm /run/copy")


def new_system(lab: Lab) -> None:
    """A host was reinstalled, and has new SSH host keys."""
    keys = "rm /etc/ssh/ssh_host_*; ssh-keygen -A >/dev/null; systemctl restart ssh"
    execute(lab.node("n3"), f"{drive.BLANK}\n{keys}")


def other_port(lab: Lab) -> None:
    """The inventory names a port that the cluster does not have yet."""
    drive.edit(lab, ports="{client: 2479}")


Advised = Mapping[Callable[[Lab], None], tuple[str, ...]]
"""Situations, and the commands that are advised in each."""

MEMBERS: Advised = {
    copied_data: ("replace-node --name n3",),
    added_again: ("replace-node --name n3",),
    new_system: ("ssh-keygen", "ssh", "replace-node --name n3"),
    # afterwards it starts by itself, or through a deploy
    tried_as_root: (f"sudo chown -Rh etcd: {DATA}/member && sudo -u etcd chmod -R u+rwX {DATA}/member",),
    sent_away: ("deploy", "replace-node --name n3"),
}
HOSTS: Advised = {
    spoilt_program: ("deploy",),
    new_disk: ("replace-node --name n2",),
    second_member: ("deploy", "sudo kill", "deploy"),
    other_port: ("deploy",),
}


@pytest.mark.parametrize("situations", [MEMBERS, HOSTS], ids=["members", "hosts"])
def test_advice_fixes_a_series_of_manual_changes_without_data_loss(lab3: Lab, situations: Advised) -> None:
    saved_cluster.restore(lab3)
    first, *_ = lab3.nodes
    for situation, wanted in situations.items():
        drive.put(first, "precious", situation.__name__)
        situation(lab3)
        done = follow_advice.follow(lab3)
        named = [re.sub(r"^(ssh-keygen|ssh|sudo kill) .*", r"\1", each) for each in done]
        assert named[: len(wanted)] == [*wanted]
        assert all(held(node) == situation.__name__ for node in lab3.nodes)


def test_advice_for_data_of_root_gives_away_no_other_file(lab3: Lab) -> None:
    saved_cluster.restore(lab3)
    two = lab3.node("n2")
    execute(two, f"install -m 400 /dev/null {DATA}/notes; chown root: {DATA}; chmod 755 {DATA}")
    tried_as_root(lab3)
    assert follow_advice.follow(lab3)[0].startswith("sudo chown")
    assert execute(two, f"stat -c '%U %a' {DATA}/notes").strip() == "root 400"


def held(node: LabNode) -> str:
    return drive.get(node, "precious")
