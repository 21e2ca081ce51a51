"""A member that was added by hand has a name that contains unit lines. It must not get into another node's unit."""

import pytest

from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Lab, LabNode
from tests import exit_codes
from tests.cluster import drive, invariants
from tests.lab.fixture_types import LabFactory

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

HOSTILE_NAME = "x\nExecStartPre=+/usr/bin/true\nSyslogIdentifier"
"""etcd accepts any text as a name. In `--initial-cluster`, `=URL` follows it, which makes the last line valid in a unit."""
PORT = 2390  # the peer port of the stranger, the member that is added by hand

# $1 is the node's address, $2 the other members as `NAME=URL`, and $3 the final name. etcd demands a plain name at the
# first start, but a member with data may take any name. So it starts as `x`, and then again as $3.
# `again` retries a command for 30 s.
START_STRANGER = rf"""
cd /etc/etcd/pki/current
again() {{ n=0; until "$@" >/tmp/said 2>&1; do n=$((n+1)); [ $n -lt 60 ] || {{ cat /tmp/said; exit 1; }}; sleep 0.5; done; }}
start() {{
  systemd-run -q --unit=stranger --collect -p User=etcd etcd --name "$1" --data-dir=/var/lib/etcd/stranger \
    --listen-peer-urls="https://$ip:{PORT}" --initial-advertise-peer-urls="https://$ip:{PORT}" \
    --listen-client-urls=https://127.0.0.1:2389 --advertise-client-urls="https://$ip:2389" \
    --initial-cluster="$others,x=https://$ip:{PORT}" --initial-cluster-state=existing \
    --cert-file=$PWD/server.crt --key-file=$PWD/server.key --trusted-ca-file=$PWD/ca.crt --client-cert-auth \
    --peer-cert-file=$PWD/peer.crt --peer-key-file=$PWD/peer.key --peer-trusted-ca-file=$PWD/peer-ca.crt \
    --peer-client-cert-auth
  again etcdctl.sh --endpoints=https://127.0.0.1:2389 endpoint health
}}
ip=$1 others=$2
again etcdctl.sh member add x --peer-urls="https://$ip:{PORT}"
start x
systemctl stop stranger
start "$3"
"""

ADD_HOSTILE_URL = """n=0; until etcdctl.sh member add y --peer-urls='https://a"$(id)b;c:2380' >/dev/null
do n=$((n+1)); [ $n -lt 60 ] || exit 1; sleep 0.5; done"""
"""Adds a member whose address contains shell syntax, which etcd accepts too. Retries for 30 s."""


def start_stranger(lab: Lab, node: LabNode) -> str:
    """Run a member that is not in the inventory on a node, with that node's certificates. Return its ID in hex."""
    others = ",".join(f"{peer.name}=https://{peer.address}:2380" for peer in lab.nodes)
    execute(node, START_STRANGER, node.address, others, HOSTILE_NAME)
    (member,) = (
        peer
        for peer in invariants.ask_member(node, "member", "list")["members"]
        if peer["name"] == HOSTILE_NAME
    )
    return f"{member['ID']:x}"


def unit_lines(node: LabNode) -> list[str]:
    """Read a node's unit, without the line that has the member list."""
    text = execute(node, 'cat "$1"', Layout.UNIT).splitlines()
    return [line for line in text if "--initial-cluster=" not in line]


def test_hostile_member_name_reaches_no_unit_and_can_be_removed(lab_factory: LabFactory) -> None:
    lab = lab_factory(nodes=4)
    drive.deploy(lab)
    staying = lab.nodes[:3]
    inventory = lab.inventory.read_bytes()
    before = [unit_lines(node) for node in staying]

    stranger_id = start_stranger(lab, lab.node("n1"))
    # A ghost is a member that the inventory does not have.
    (ghost,) = (row for row in drive.document(lab, "members")["members"] if row["role"] == "ghost")
    assert (ghost["id"], ghost["name"]) == (stranger_id, stranger_id)  # its ID stands in for the hostile name
    assert f"`remove-node --name {stranger_id}`" in ghost["fix"]

    # Each of these tasks writes the member list into the units.
    for words in (("remove-node", "--name", "n4"), ("add-node",), ("replace-node", "--name", "n4")):
        drive.must(lab, *words, "-y", "--confirm", lab.name)
        lab.inventory.write_bytes(inventory)  # `remove-node` deletes n4 from it
        assert [unit_lines(node) for node in staying] == before
        assert f"{stranger_id}=https://{staying[0].address}:{PORT}" in execute(
            staying[1], 'cat "$1"', Layout.UNIT
        )

    drive.must(lab, "remove-node", "-y", "--name", stranger_id)
    assert invariants.member_list(staying[1]) == {
        node.name: f"https://{node.address}:2380" for node in lab.nodes
    }
    assert [unit_lines(node) for node in staying] == before
    execute(staying[0], "systemctl stop stranger; rm -r /var/lib/etcd/stranger")
    drive.assert_converged(lab)

    # A hostile address stops the task until that member is removed.
    execute(staying[0], ADD_HOSTILE_URL)
    (ghost,) = (row for row in drive.document(lab, "members")["members"] if row["role"] == "ghost")
    done = drive.ends(lab, exit_codes.REFUSED, "replace-node", "--name", "n4", "-y", "--confirm", lab.name)
    assert f"remove-node --name {ghost['id']}" in done.commands
    drive.must(lab, "remove-node", "-y", "--name", ghost["id"])
    drive.assert_converged(lab)
