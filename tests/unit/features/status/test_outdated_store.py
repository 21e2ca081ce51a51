"""`status` ignores an outdated store, but still reads its CAs if they are current."""

from dataclasses import replace
from datetime import UTC, datetime

from etcdctl_remote.features.status.own_installation import installation_findings
from etcdctl_remote.observed.state import ClusterState
from etcdctl_remote.pki import rotation


def test_an_unfinished_ca_replacement_is_named_although_the_store_is_behind(make_deployment):
    session = make_deployment().session()
    session.certs.save(rotation.trust_both(session.certs.load(), session.cluster, datetime.now(UTC)))
    behind = replace(session, access=replace(session.access, ignores_store=True, still_connects=True))
    codes = {finding.code for finding in installation_findings(behind, ClusterState({}))}
    assert "ca-replacement-unfinished" in codes
