"""How each host resolves the names that members advertise."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

from etcdctl_remote.observed.host.findings import Finding, Grade
from etcdctl_remote.preflight.names import names

from .host_facts import cluster, fresh_facts

OWN = {f"n{n}.example": (f"10.226.82.1{n}",) for n in (1, 2, 3)}
WISH = replace(
    cluster(), nodes=tuple(replace(node, advertise=f"{node.name}.example") for node in cluster().nodes)
)
LINE = (2, "127.0.1.1\tN1.example n1 # made by the installer")


def judged(
    hosts: Mapping[str, Mapping[str, tuple[str, ...]]],
    lines: tuple[tuple[int, str], ...] = (),
) -> list[Finding]:
    """Check three hosts that resolve all names. `hosts` has the names that a host resolves differently."""
    facts = {
        name: replace(fresh_facts(name), names={**OWN, **hosts.get(name, {})}, hosts=lines)
        for name in ("n1", "n2", "n3")
    }
    return list(names(WISH, facts))


def odd(*args: object, **more: object) -> list[Finding]:
    return [one for one in judged(*args, **more) if one.result is not Grade.PASS]  # type: ignore[arg-type]


def test_names_that_resolve_the_same_on_all_hosts_pass() -> None:
    assert [(one.node, one.result) for one in judged({})] == [(n, Grade.PASS) for n in ("n1", "n2", "n3")]
    assert "n2.example resolves to 10.226.82.12" in judged({})[0].message


def test_ip_addresses_need_no_name_resolution() -> None:
    (one,) = names(cluster(), {"n1": fresh_facts()})
    assert one.message == "not needed: all URLs use IP addresses"


def test_a_name_that_cannot_be_resolved_fails() -> None:
    (one,) = odd({"n3": {"n1.example": ()}})
    assert (one.node, one.result) == ("n3", Grade.FAIL)
    assert one.message.startswith("this host cannot resolve n1.example:")


def test_a_hosts_own_name_at_127_0_1_1_is_a_warning_with_its_line() -> None:
    """Debian's installer writes that line. The cluster serves, but a client on that host cannot reach it by name."""
    (one,) = odd({"n1": {"n1.example": ("127.0.1.1",)}}, lines=(LINE,))
    assert (one.node, one.result) == ("n1", Grade.WARN)
    assert (
        "n1.example resolves to 127.0.1.1 on this host (line 2 of /etc/hosts: `127.0.1.1 N1.example n1`)"
        in one.message
    )
    assert one.message.endswith("change the address to 10.226.82.11")
    template = "/etc/cloud/templates/hosts.debian.tmpl"
    (one,) = odd({"n1": {"n1.example": ("127.0.1.1",)}}, lines=(LINE, (0, template)))
    assert f"also in {template}, from which cloud-init rewrites /etc/hosts at each boot" in one.message


def test_loopback_beside_a_real_address_gives_no_finding() -> None:
    assert odd({"n1": {"n1.example": ("127.0.1.1", "10.226.82.11")}}) == []


def test_name_of_another_member_resolving_to_loopback_fails() -> None:
    """As in an image that was cloned: n2 would dial itself for n1."""
    (one,) = odd({"n2": {"n1.example": ("127.0.1.1",)}}, lines=(LINE,))
    assert (one.node, one.result) == ("n2", Grade.FAIL)
    assert (
        "a loopback address, so this host cannot reach n1; change the address to 10.226.82.11" in one.message
    )


def test_name_resolving_differently_on_one_host_is_shown_and_passes() -> None:
    """The network probe connects to the name, and decides whether that works."""
    found = judged({"n3": {"n1.example": ("10.0.0.9",)}})[-1]
    assert (found.node, found.result) == ("n3", Grade.PASS)
    assert "n1.example resolves to 10.0.0.9" in found.message


def test_behind_nat_a_host_may_know_its_own_address_and_others_the_outer_one() -> None:
    outer = {"n1.example": ("192.0.2.1",)}
    assert odd({"n2": outer, "n3": outer}) == []
