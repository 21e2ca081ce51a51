"""An unfinished restore hides only the faults that it explains."""

from __future__ import annotations

from dataclasses import replace

import pytest

from etcdctl_remote.engine.session.session import Session
from etcdctl_remote.observed.diagnosis.finding import Layer, seen_findings
from etcdctl_remote.observed.host.file_state import PathState
from etcdctl_remote.observed.state import Data
from etcdctl_remote.operations.status.during_restore import advise_during_restore
from etcdctl_remote.operations.status.status import status
from etcdctl_remote.values.codes import Coded
from tests.simulation.deployment import new_deployment
from tests.simulation.fake_hosts import CannedHost, fake_session


@pytest.fixture
def mid_restore(tmp_path):
    deployment = new_deployment(tmp_path)
    for machine in deployment.world.machines.values():
        # A note with only its stamp is that of an unfinished restore.
        machine.paths[deployment.cluster.paths.restore_note] = PathState("file", text="20261121T050000\n")
    return deployment


def advice(deployment, monkeypatch, **faults):
    """Return the advice about members, by code. `faults` has the changed fields of each host."""
    state = deployment.world.observe(
        dict.fromkeys(deployment.world.machines, (deployment.cluster.paths.restore_note,))
    )
    faulty = {name: replace(state.hosts[name], **fields) for name, fields in faults.items()}
    state = replace(state, hosts={**state.hosts, **faulty})
    monkeypatch.setattr(Session, "observe", lambda self, *args: state)
    first, *others = status(fake_session(*map(CannedHost, state.hosts), spec=deployment.cluster)).advice
    assert first.code == "restore-unfinished"
    return {line.code: line for line in others}


def test_a_member_of_the_serving_cluster_gets_its_usual_advice(mid_restore, monkeypatch):
    mid_restore.world.machines["n3"].running = False
    by_code = advice(mid_restore, monkeypatch, n3={"data": Data.ABSENT})
    assert by_code["data-lost"].startswith("after that: n3 has no data")


def test_stopped_members_get_advice_only_for_faults_of_their_hosts(mid_restore, monkeypatch):
    mid_restore.world.stop_all()
    by_code = advice(
        mid_restore, monkeypatch, n2={"data": Data.ABSENT}, n3={"missing": ("/usr/local/bin/etcd",)}
    )
    assert list(by_code) == ["needs-repair"]
    assert by_code["needs-repair"].startswith(
        "after that: n3 would not start: /usr/local/bin/etcd is missing"
    )


def test_a_rebuilt_member_that_has_not_started_is_no_failed_join(mid_restore):
    usual = (
        Coded("unhealthy", "n3 keeps crashing"),
        Coded("never-started", "n3 was added but never started"),
    )
    findings = advise_during_restore(
        mid_restore.cluster, mid_restore.world.observe(), seen_findings(Layer.MEMBER, usual)
    )
    assert [finding.advice for finding in findings] == ["after that: n3 keeps crashing"]
