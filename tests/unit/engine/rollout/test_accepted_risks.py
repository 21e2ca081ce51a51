"""No run takes a risk that needs `--confirm` unless its operator has seen that risk.

A stage's gate *allows* certain risks, such as a restart that leaves no spare member. A plan that is made later in a
run, such as the rollback of a failed upgrade, may allow only those that the operator confirmed at the start.
"""

from pathlib import Path

import pytest

from etcdctl_remote.desired.inventory.model import Version
from etcdctl_remote.errors import Failed
from etcdctl_remote.features.releases import put_back
from etcdctl_remote.features.releases.release_change import ReleaseChange
from etcdctl_remote.plan.permit import limit_risks, permit, risks
from etcdctl_remote.plan.quorum_gate import Act, Intent, Risk
from etcdctl_remote.plan.step import Plan, Stage
from etcdctl_remote.plan.steps.node import RestartEtcd
from tests.simulation.deployment import Deployment, SimulatedSession
from tests.simulation.releases import release_deployment

# A restart that allows two risks. THIN (no spare member is left) needs `--confirm`. SPARE (the spare member is in use)
# comes with any restart among three members, and needs only a yes.
RISKY_RESTART = Stage(
    "Restart n1",
    (RestartEtcd("n1"),),
    gate=permit(Intent(Act.RESTART, "n1"), accepted=(Risk.THIN, Risk.SPARE)),
)


@pytest.fixture
def two_members(tmp_path: Path) -> Deployment:
    """Return a cluster of two, in which every restart is an outage."""
    return release_deployment(tmp_path, "3.6.14", size=2)


def test_plan_allows_only_the_risks_that_were_confirmed() -> None:
    confirmed = [Risk.SPARE, Risk.OUTAGE]
    assert risks(limit_risks(Plan("a", (RISKY_RESTART,)), confirmed)) == (Risk.SPARE,)


def test_rollback_takes_only_the_confirmed_risks(
    two_members: Deployment, monkeypatch: pytest.MonkeyPatch
) -> None:
    two_members.world.stop("n1")
    executed: list[Plan] = []
    # `put_back` rolls n1 back after a failed start. Make it plan the risky restart, and record what it would execute.
    monkeypatch.setattr(put_back, "plan", lambda *args: Plan("put n1 back", (RISKY_RESTART,)))
    monkeypatch.setattr(put_back, "_was_started", lambda *args: True)
    monkeypatch.setattr(SimulatedSession, "execute", lambda self, plan: executed.append(plan))
    release_change = ReleaseChange(
        two_members.cluster, two_members.stored_certificates, accepted_risks=(Risk.SPARE,)
    )
    version = Version(3, 6, 14)
    old_files = release_change.spec(version, two_members.world.observe(), "n1")
    fallback = put_back.Fallback(new=version, old=version, spec=old_files)

    with pytest.raises(Failed, match="was rolled back to"):
        put_back.put_back(two_members.session(), release_change, fallback, Failed("it is gone"))

    assert [risks(plan) for plan in executed] == [(Risk.SPARE,)]
