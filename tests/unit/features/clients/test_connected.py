"""An application that is seen connected only to endpoints that go away is locked out, in the inventory or not."""

import pytest

from etcdctl_remote.features.clients import connected as connected_module
from tests.simulation.endings import deployed_site

pytestmark = pytest.mark.slow

APPLICATION = "10.0.5.1"


def test_a_plan_names_an_address_that_is_connected_to_no_endpoint_that_stays(tmp_path, monkeypatch):
    terminal = deployed_site(tmp_path, monkeypatch, size=4, with_auth=False, rolling=True)

    monkeypatch.setattr(connected_module, "LASTING_SECONDS", 0)

    def locked_out(line, **connected):
        terminal.world.site.connections = connected
        plan = terminal.run_as_script(f"{line} -n -o json").json()
        named = [
            address
            for address in (APPLICATION, "10.0.0.4")
            if f"{address} is connected" in str(plan["dangers"])
        ]
        assert not named or "locks-out" in plan["allow"]
        return named

    removal = "remove-node --name n4"
    assert locked_out(removal, n4=APPLICATION) == [APPLICATION]
    assert locked_out(removal, n4="127.0.0.1") == ["10.0.0.4"]
    assert locked_out(removal, n4=APPLICATION, n1=APPLICATION) == []
    assert locked_out(removal, n1=APPLICATION) == []
    assert locked_out("restart", n4=APPLICATION) == []

    terminal.edit("nodes:", "ports: {client: 2479}\nnodes:")
    assert locked_out("deploy", n4=APPLICATION, n1=APPLICATION) == [APPLICATION]
