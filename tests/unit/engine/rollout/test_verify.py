"""The verification after a run reports remaining steps, and does not run them: nobody has confirmed them.

`make_deployment` gives a simulated cluster of n1 to n3. Its `starts()` tells how often each member was started.
"""

import pytest

from etcdctl_remote.engine.rollout.desired_state import DesiredState
from etcdctl_remote.engine.rollout.verify import verify_converged
from etcdctl_remote.errors import Failed


def test_member_that_was_stopped_during_the_run_is_reported_and_not_started(make_deployment):
    deployment = make_deployment()
    session = deployment.session()
    before = deployment.starts()
    deployment.world.stop("n2")

    with pytest.raises(Failed) as failed:
        verify_converged(DesiredState(deployment.cluster, session.certs.prepare()), session)

    assert failed.value.code == "not-in-plan"
    assert failed.value.hosts == {"n2": "start etcd"}
    assert deployment.starts() == before
