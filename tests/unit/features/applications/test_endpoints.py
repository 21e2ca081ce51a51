"""Where a test from an application's host connects, and where it does not.

The application runs on db1 (10.0.0.21), and the only member is n1 (10.0.0.1). A fault is *decisive* if it is certain;
otherwise it is only a warning.
"""

from dataclasses import replace

import pytest

from etcdctl_remote.features.applications.endpoints import ApplicationHost, ClientEndpoint
from etcdctl_remote.features.applications.members import MemberDemands
from etcdctl_remote.features.applications.settings import Setting
from etcdctl_remote.observed.connectivity import host_facts
from etcdctl_remote.observed.connectivity.setup import MemberSetup, urls_in
from etcdctl_remote.remote.fleet import Fleet
from tests.shells import runs
from tests.simulation.fake_hosts import LocalHost, command_result
from tests.unit.scripts.programs import Programs

ADDRESS_BY_NAME = {"n1.example": "10.0.0.1", "proxy.example": "10.0.0.50", "localhost": "127.0.0.1"}


class RefusingHost:
    """An application's host that resolves `ADDRESS_BY_NAME`, records each connection, and refuses it."""

    name = "db1"

    def __init__(self):
        self.dialled = []

    def run(self, command, check=True):
        # A name that the first look-up misses is looked up again on its own. Only that finds `slow.example`.
        if command.about.startswith("resolve "):
            return command_result("10.0.0.1 STREAM" if command.args == ("slow.example",) else "")
        # Each line has a name, its address, and this host's source address for it.
        routes = "".join(f"{name} {address} 10.0.0.21\n" for name, address in ADDRESS_BY_NAME.items())
        return replace(command_result(f"@@routes\n{routes}"), exit=0 if check else 1)

    def dial(self, address, port, timeout):
        self.dialled.append(f"{address}:{port}")
        raise ConnectionRefusedError


def facts(address, listening_on):
    """Return the facts of a host with this address and these open ports, parsed from the output of `ip` and `ss`."""
    listeners = "".join(f"LISTEN 0 1 *:{port} *:*\n" for port in listening_on)
    network = (
        f"2: eth0 inet {address}/24 scope global eth0\n3: docker0 inet 172.17.0.1/16 scope global docker0"
    )
    return host_facts.parse(f"@@network\n{network}\n@@listeners\n{listeners}", ())


def try_endpoint(url, **options):
    """Test one endpoint from db1 (10.0.0.21). Return the fault, and the addresses that were dialled."""
    host = RefusingHost()
    flags = {"listen-client-urls": "https://10.0.0.1:2379", "listen-peer-urls": "https://10.0.0.1:2380"}
    setup = MemberSetup("n1", flags, "--{}".format)  # the last argument says how messages name a flag
    member = MemberDemands(
        setup, urls_in("https://10.0.0.1:2379"), host=facts("10.0.0.1", listening_on=(2379, 2380, 8443))
    )
    # The fleet only provides the threads in which the endpoints are tried, so it needs no hosts.
    source = ApplicationHost(host, facts("10.0.0.21", listening_on=(4001,)), "prod", [member], Fleet({}))
    setting = Setting("hosts", "p.yml:1")
    ((_, fault),) = source.follow([ClientEndpoint(*urls_in(url), setting, setting)], **options)
    return fault, host.dialled


@pytest.mark.parametrize(
    "url",
    [
        "https://proxy.example:2379",  # not the address of a member
        "https://10.0.0.1:8443",  # another program listens there, on the member's host
        "http://localhost:4001",  # a program listens there, on db1
        "https://172.17.0.1:2379",  # docker0 has this address on both hosts
    ],
)
def test_an_endpoint_that_may_be_a_proxy_is_reported_and_not_tried(url):
    fault, dialled = try_endpoint(url)
    assert fault.code == "foreign-endpoint"
    assert not fault.basis.is_decisive  # so it is only a warning
    assert dialled == []


@pytest.mark.parametrize(
    ("url", "words"),
    [
        ("https://unknown.example:2379", "does not resolve"),
        ("https://localhost:2379", "leads to db1 itself"),
        ("https://10.0.0.1:2380", "port for peers"),
        ("https://10.0.0.1:2397", "nothing listens on port 2397"),
        ("http://n1.example:2379", "etcd serves https"),
    ],
)
def test_an_endpoint_that_cannot_work_is_reported_without_a_connection(url, words):
    fault, dialled = try_endpoint(url)
    assert words in fault.problem
    assert fault.basis.is_decisive
    assert dialled == []


@pytest.mark.parametrize("url", ["https://unknown.example:2379", "https://localhost:2379"])
def test_a_container_may_have_other_names_and_addresses(url):
    fault, _ = try_endpoint(url, has_own_network=True)
    assert not fault.basis.is_decisive


def test_a_name_that_resolves_slowly_is_only_a_warning():
    fault, _ = try_endpoint("https://slow.example:2379")
    assert "only after seconds" in fault.problem
    assert not fault.basis.is_decisive


def test_a_member_is_tried_at_the_address_of_its_name():
    fault, dialled = try_endpoint("https://n1.example:2379")
    assert (fault.code, dialled) == ("client-port-closed", ["10.0.0.1:2379"])


@runs("connectivity/host")
def test_the_host_tells_its_clock_and_listeners(tmp_path):
    programs = Programs(tmp_path)
    programs.add("date", "echo 1000000000")  # a time in 2001
    programs.add("ss", "echo 'LISTEN 0 1 127.0.0.1:2379 *:*'")
    seen = host_facts.ask(LocalHost("db1", programs.path))
    assert (seen.now.year, [each.port for each in seen.listeners]) == (2001, [2379])
