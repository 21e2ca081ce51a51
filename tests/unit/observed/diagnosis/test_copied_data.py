"""A host that answers as another member is not taken for it."""

from dataclasses import replace

import pytest

from etcdctl_remote.features.status.report import status
from etcdctl_remote.observed.diagnosis.copied_data import without_copies
from etcdctl_remote.observed.host.file_state import Marker
from etcdctl_remote.observed.state import ClusterState
from etcdctl_remote.plan.quorum_view import quorum_view
from tests.unit.observed.host_states import IDS, LIST, cluster_spec, serving_host


@pytest.mark.parametrize("unreachable", [{}, {"n3": "no route"}])
def test_a_running_copy_is_named_first_and_counts_for_no_member(unreachable):
    """n2 runs a copy of n3's data, so it answers with n3's member ID. Its marker file still has its own ID."""
    # The copy has published its name, so n3's entry in the member list is now called n2.
    members = (*LIST[:2], replace(LIST[2], name="n2"))
    answers_as = {"n1": "n1", "n2": "n3", "n3": "n3"}
    hosts = {
        name: replace(
            serving_host(name, members, member_id=IDS[member]), marker=Marker("demo", 0xC1, IDS[name], name)
        )
        for name, member in answers_as.items()
        if name not in unreachable
    }

    state = without_copies(cluster_spec(), ClusterState(hosts, unreachable))
    report = status(cluster_spec(), state, {})

    assert report.advice[0].startswith("n2 runs a copy of n3's data")
    assert [row.node for row in report.members] == ["n1", "n2", "n3"]
    assert not quorum_view(state).find("n2").counts_for_quorum
