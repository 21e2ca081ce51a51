"""How each host resolves the names that members advertise."""

from collections.abc import Mapping
from dataclasses import replace

from etcdctl_remote.engine.preflight.names import names
from etcdctl_remote.observed.host.findings import CheckResult, Grade

from .host_facts import cluster, fresh_facts

RIGHT_ADDRESSES = {f"n{n}.example": (f"10.226.82.1{n}",) for n in (1, 2, 3)}
SPEC = replace(
    cluster(), nodes=tuple(replace(node, advertise=f"{node.name}.example") for node in cluster().nodes)
)
HOSTS_LINE = (2, "127.0.1.1\tN1.example n1 # made by the installer")  # its number in /etc/hosts, and its text


def check_names(
    hosts: Mapping[str, Mapping[str, tuple[str, ...]]],
    lines: tuple[tuple[int, str], ...] = (),
) -> list[CheckResult]:
    """Check three hosts that resolve all names rightly, except as `hosts` says. `lines` are from their /etc/hosts.

    For example, `{"n3": {"n1.example": ()}}` means that n3 finds no address for n1.example.
    """
    facts = {
        name: replace(
            fresh_facts(name), names={**RIGHT_ADDRESSES, **hosts.get(name, {})}, etc_hosts_lines=lines
        )
        for name in ("n1", "n2", "n3")
    }
    return list(names(SPEC, facts))


def complaints(
    hosts: Mapping[str, Mapping[str, tuple[str, ...]]], lines: tuple[tuple[int, str], ...] = ()
) -> list[CheckResult]:
    return [finding for finding in check_names(hosts, lines) if finding.result is not Grade.PASS]


def test_names_that_resolve_the_same_on_all_hosts_pass() -> None:
    assert [(finding.node, finding.result) for finding in check_names({})] == [
        (n, Grade.PASS) for n in ("n1", "n2", "n3")
    ]
    assert "n2.example resolves to 10.226.82.12" in check_names({})[0].message


def test_ip_addresses_need_no_name_resolution() -> None:
    (finding,) = names(cluster(), {"n1": fresh_facts()})
    assert finding.message == "not needed: all URLs use IP addresses"


def test_a_name_that_cannot_be_resolved_fails() -> None:
    (finding,) = complaints({"n3": {"n1.example": ()}})
    assert (finding.node, finding.result) == ("n3", Grade.FAIL)
    assert finding.message.startswith("this host cannot resolve n1.example:")


def test_a_hosts_own_name_at_127_0_1_1_is_a_warning_with_its_line() -> None:
    """Debian's installer writes that line. The cluster serves, but a client on that host cannot reach it by name."""
    (finding,) = complaints({"n1": {"n1.example": ("127.0.1.1",)}}, lines=(HOSTS_LINE,))
    assert (finding.node, finding.result) == ("n1", Grade.WARN)
    assert (
        "n1.example resolves to 127.0.1.1 on this host (line 2 of /etc/hosts: `127.0.1.1 N1.example n1`)"
        in finding.message
    )
    assert finding.message.endswith("change the address to 10.226.82.11")

    template = "/etc/cloud/templates/hosts.debian.tmpl"
    # The line number 0 stands for cloud-init's template.
    (finding,) = complaints({"n1": {"n1.example": ("127.0.1.1",)}}, lines=(HOSTS_LINE, (0, template)))
    assert f"also in {template}, from which cloud-init rewrites /etc/hosts at each boot" in finding.message


def test_loopback_beside_a_real_address_gives_no_finding() -> None:
    assert complaints({"n1": {"n1.example": ("127.0.1.1", "10.226.82.11")}}) == []


def test_name_of_another_member_resolving_to_loopback_fails() -> None:
    """This happens with a cloned image: n2 would connect to itself instead of n1."""
    (finding,) = complaints({"n2": {"n1.example": ("127.0.1.1",)}}, lines=(HOSTS_LINE,))
    assert (finding.node, finding.result) == ("n2", Grade.FAIL)
    assert (
        "a loopback address, so this host cannot reach n1: change the address to 10.226.82.11"
        in finding.message
    )


def test_name_resolving_differently_on_one_host_is_shown_and_passes() -> None:
    """The network probe connects to the name, and decides whether that works."""
    finding = check_names({"n3": {"n1.example": ("10.0.0.9",)}})[-1]
    assert (finding.node, finding.result) == ("n3", Grade.PASS)
    assert "n1.example resolves to 10.0.0.9" in finding.message


def test_behind_nat_a_host_may_know_its_own_address_and_others_the_outer_one() -> None:
    outer = {"n1.example": ("192.0.2.1",)}
    assert complaints({"n2": outer, "n3": outer}) == []
