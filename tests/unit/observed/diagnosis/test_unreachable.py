"""What `status` makes of a host that it cannot log in to, for each way in which its member looks from the others."""

import pytest

from etcdctl_remote.features.maintain.findings import about_health
from etcdctl_remote.features.status import fault_tolerance
from etcdctl_remote.features.status.report import status
from etcdctl_remote.observed.member.member_state import FromAfar
from etcdctl_remote.observed.member.unreached import linked_elsewhere
from etcdctl_remote.observed.state import ClusterState
from etcdctl_remote.plan.quorum_gate import Act, Intent, may
from tests.unit.observed.host_states import BLANK_HOST, hosts_without, inventory_of


@pytest.mark.parametrize("new_node", [{}, {"n4": BLANK_HOST}])
@pytest.mark.parametrize("seen", FromAfar)
def test_only_a_healthy_member_counts_only_a_dead_one_is_replaced_and_the_gate_believes_neither(
    seen, new_node
):
    state = ClusterState(hosts_without("n3", **new_node), {"n3": "refused"}, from_afar={"n3": seen})
    report = status(inventory_of("n1", "n2", "n3", *new_node), state, {})
    is_healthy = seen is FromAfar.HEALTHY
    assert (report.state == "healthy", fault_tolerance.tolerates(state)) == (is_healthy, int(is_healthy))
    assert any(finding.fix.has_task("replace-node") for finding in report.findings) == (seen is FromAfar.DOWN)
    assert "unreachable" in [finding.code for finding in about_health(report)]
    assert may([Intent(Act.RESTART, "n1")], state).refusals


def metrics(own, **peers):
    links = (
        f'etcd_network_active_peers{{Local="{own}",Remote="{peer}"}} {up}\n' for peer, up in peers.items()
    )
    return f'etcd_server_id{{server_id="{own}"}} 1\n{"".join(links)}'


def test_links_between_the_asked_members_do_not_count_and_no_answer_is_no_loss():
    assert linked_elsewhere([metrics("a", b=1, c=0), metrics("b", a=1, c=0)]) == frozenset()
    assert linked_elsewhere([metrics("a", b=1, c=0), metrics("b", a=1, c=1)]) == {0xC}
    assert linked_elsewhere([metrics("a", b=1, c=0), None]) == {0xB}
    assert linked_elsewhere([None, "404 page not found"]) is None
