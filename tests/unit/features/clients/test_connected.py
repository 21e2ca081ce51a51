"""An application that is seen connected only to endpoints that go away is locked out, in the inventory or not."""

from dataclasses import dataclass, field

import pytest

from etcdctl_remote import scripts
from etcdctl_remote.features.clients import connected as connected_module
from tests.simulation.endings import deployed_site
from tests.simulation.fake_hosts import command_result
from tests.simulation.membership import MembershipWorld
from tests.simulation.site import SiteHost, SiteWorld

pytestmark = pytest.mark.slow

APPLICATION = "10.0.5.1"


@dataclass
class ConnectedSite(SiteWorld, MembershipWorld):
    connected: dict[str, str] = field(default_factory=dict)
    """The address of a client, by the member that it is connected to."""

    def host(self, name):
        return ConnectedHost(name, self)


class ConnectedHost(SiteHost):
    def run(self, command, stdin=b"", *, check=True):
        client = self.world.connected.get(self.name)
        if client and command.script == scripts.load("observe/connections"):
            return command_result(
                f'0 0 10.0.0.{self.name[1]}:2379 {client}:40000 users:(("etcd",pid=1,fd=9))\n'
            )
        return super().run(command, stdin, check=check)


def test_a_plan_names_an_address_that_is_connected_to_no_endpoint_that_stays(tmp_path, monkeypatch):
    terminal = deployed_site(ConnectedSite, tmp_path, monkeypatch, size=4, with_auth=False)

    monkeypatch.setattr(connected_module, "LASTING_SECONDS", 0)

    def locked_out(line, **connected):
        terminal.world.connected = connected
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
