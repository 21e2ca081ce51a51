"""Restart on real nodes: what the gate says, and what is refused.

The *gate* is the safety check before a member is disturbed, and the task `may` asks it without doing anything.
"""

import pytest

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Lab, LabNode
from tests import exit_codes
from tests.cluster import drive, saved_cluster

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

REJECT_NEW_PEERS = "-p tcp --dport 2380 --syn -j REJECT --reject-with tcp-reset"
"""An iptables rule that rejects new connections to the peer port."""


def restarted_nodes(before: dict[str, int], after: dict[str, int]) -> list[str]:
    """List the nodes whose process ID has changed."""
    return [name for name, pid in after.items() if pid != before[name]]


def test_may_and_restart_refuse_while_another_member_is_down(lab3: Lab) -> None:
    saved_cluster.restore(lab3)
    n2 = lab3.nodes[1]

    # All members are healthy.
    allowed = drive.document(lab3, "may", "--act", "restart", "--node", "n1")
    assert allowed["answer"] == "yes"
    assert [member["counts"] for member in allowed["members"]] == [True] * 3  # towards the quorum
    stopping = drive.ends(lab3, exit_codes.REFUSED, "may", "--act", "stop", "--node", "n1")
    assert stopping.json()["answer"] == "confirm"
    drive.ends(lab3, exit_codes.USAGE, "may", "--act", "jump", naming=["--act jump", "--node"])
    drive.ends(lab3, exit_codes.USAGE, "restart", "--node", "n9", naming=["n9"])

    # n2 is down.
    drive.stop_members(n2)
    assert _why_n1_may_not_restart(lab3) == {"n2": "no-response"}
    before = drive.pids(lab3)
    drive.ends(lab3, exit_codes.REFUSED, "restart", "-y", "--node", "n1", codes="too-few-voters")
    assert "`start`" in drive.ends(lab3, exit_codes.REFUSED, "restart", "-y").hosts["n2"]
    assert drive.pids(lab3) == before
    drive.must(lab3, "start", "-y")

    # n2 is about to reboot.
    execute(n2, "shutdown -r +30")
    assert _why_n1_may_not_restart(lab3) == {"n2": "host-busy"}
    execute(n2, "shutdown -c")

    _assert_closed_peer_port_is_refused(lab3, n2)


def _why_n1_may_not_restart(lab: Lab) -> dict[str, str]:
    """Return the code for each member that does not count towards the quorum."""
    answer = drive.ends(lab, exit_codes.REFUSED, "may", "--act", "restart", "--node", "n1").json()
    assert answer["refusal_codes"] == ["too-few-voters"]
    return {member["name"]: member["why_code"] for member in answer["members"] if not member["counts"]}


def _assert_closed_peer_port_is_refused(lab: Lab, node: LabNode) -> None:
    """A firewall blocks only new peer connections, so all members serve until the first one restarts."""
    execute(node, f"iptables -w -I INPUT {REJECT_NEW_PEERS}")
    before = drive.pids(lab)
    for task in ("restart", "deploy"):
        if task == "deploy":
            drive.edit(lab, settings="{heartbeat-interval: 200}")  # so that `deploy` has to restart
        done = drive.ends(lab, exit_codes.REFUSED, task, "-y")
        assert all(value in done.hosts["n2"] for value in ("2380", "n1")), done
    assert drive.pids(lab) == before
    execute(node, f"iptables -w -D INPUT {REJECT_NEW_PEERS}")
    drive.deploy(lab)
    assert len(restarted_nodes(before, drive.pids(lab))) == 3
