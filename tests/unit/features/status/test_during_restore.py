"""An unfinished restore hides only the faults that it explains.

`status` advises first to finish the restore. Its advice about a member follows, and begins with "after that:".
"""

from dataclasses import replace

import pytest

from etcdctl_remote.engine.session.session import Session
from etcdctl_remote.features.status.during_restore import advise_during_restore
from etcdctl_remote.features.status.status import status
from etcdctl_remote.observed.host.file_state import PathState
from etcdctl_remote.observed.state import Data
from etcdctl_remote.values.finding import Finding
from tests.simulation.deployment import new_deployment
from tests.simulation.fake_hosts import CannedHost, fake_session


@pytest.fixture
def mid_restore(tmp_path):
    """Return a simulated cluster of three whose hosts all have the note of an unfinished restore."""
    deployment = new_deployment(tmp_path)
    for machine in deployment.world.machines.values():
        # The note has only the restore's time stamp, and nothing that says that the restore has ended.
        machine.paths[deployment.cluster.paths.restore_note] = PathState("file", text="20261121T050000\n")
    return deployment


def advice(deployment, monkeypatch, **faults):
    """Run `status`, and return by code the advice that follows the line about the restore.

    `faults` changes what is observed: with `n3={"data": Data.ABSENT}`, n3 has no data.
    """
    paths_to_read = dict.fromkeys(deployment.world.machines, (deployment.cluster.paths.restore_note,))
    state = deployment.world.observe(paths_to_read)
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
    # The restore explains that n2 has no data. It does not explain that n3 has no program.
    by_code = advice(
        mid_restore, monkeypatch, n2={"data": Data.ABSENT}, n3={"missing_files": ("/usr/local/bin/etcd",)}
    )
    assert list(by_code) == ["needs-repair"]
    assert by_code["needs-repair"].startswith(
        "after that: n3 would not start: /usr/local/bin/etcd is missing"
    )


def test_a_rebuilt_member_that_has_not_started_is_no_failed_join(mid_restore):
    advice_without_restore = (
        Finding("unhealthy", "n3 keeps crashing"),
        Finding("never-started", "n3 was added but never started"),
    )
    findings = advise_during_restore(mid_restore.cluster, mid_restore.world.observe(), advice_without_restore)
    assert [finding.sentence for finding in findings] == ["after that: n3 keeps crashing"]
