"""A dry run tests the members' connections, so that it does not pass where the real run refuses."""

import pytest

from etcdctl_remote.engine.rollout.trials import peer_links
from tests import exit_codes
from tests.simulation.endings import deployed_site


@pytest.mark.parametrize("task", ["plan", "deploy -n", "rotate-certs --ca -n", "certs.revoke --serial 7f -n"])
def test_a_dry_run_refuses_restarts_after_which_members_could_not_reconnect(tmp_path, monkeypatch, task):
    terminal = deployed_site(tmp_path, monkeypatch, with_auth=False)
    if "certs" not in task:
        terminal.edit("nodes:\n", "settings: {snapshot-count: 500}\nnodes:\n")
    monkeypatch.setattr(peer_links, "broken_connections", lambda *_, **__: {"n1": "its port is blocked"})
    answer = terminal.run(task)
    assert (answer.code, "its port is blocked" in answer.err) == (exit_codes.REFUSED, True)
