"""`check` on an attached cluster, during a restore and without one."""

from dataclasses import replace

import pytest

from etcdctl_remote.engine.session.user_interface import UserInterface
from etcdctl_remote.features.check import attached
from etcdctl_remote.observed.connectivity.cause import DATA_TOPICS
from etcdctl_remote.observed.connectivity.evidence import ConnectionEvidence
from etcdctl_remote.observed.connectivity.wording import Connectivity
from etcdctl_remote.observed.diagnosis.remedies import OURS
from etcdctl_remote.values.finding import Finding
from tests.simulation.rebuilds import Operator, new_operator

TOPICS = (*DATA_TOPICS, "firewall")


@pytest.mark.parametrize(("is_restoring", "shown"), [(True, ("firewall",)), (False, TOPICS)])
def test_an_unfinished_restore_is_named_instead_of_causes_about_data(
    tmp_path, monkeypatch, is_restoring, shown
):
    operator = new_operator("attached", tmp_path, monkeypatch)
    if is_restoring:
        operator.kill_before("Start", Operator.restore)
    causes = tuple(Finding("unhealthy", f"wrong {topic}", topic=topic).on("n1") for topic in TOPICS)
    connectivity = Connectivity(ConnectionEvidence({}), causes, OURS)
    monkeypatch.setattr(attached, "follow_connections", lambda *_: connectivity)
    warnings = []
    results = attached.check_attached(replace(operator.session(), ui=UserInterface(warn=warnings.append)))
    assert tuple(topic for topic in TOPICS if f"wrong {topic}" in str(results)) == shown
    assert [warning.code for warning in warnings] == ["restore-unfinished"] * is_restoring
