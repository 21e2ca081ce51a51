"""Find the firewall chain that blocks a port, and the command that opens the port in that chain.

n2 connects to port 2380 of n3. Rules are written as `iptables-save` prints them: `:INPUT DROP [0:0]` is a chain's policy.
"""

from dataclasses import replace

import pytest

from etcdctl_remote.observed.connectivity.firewall import (
    HostRules,
    advise_without_rule,
    opening_commands,
    read,
)

N2 = "10.0.0.2"
N3 = "10.0.0.3"
# The commands that let n2's packets pass (IN on n3, OUT on n2), and n3's replies (BACK_OUT on n3, BACK_IN on n2).
IN = f"sudo iptables -I INPUT -s {N2} -d {N3} -p tcp --dport 2380 -j ACCEPT"
OUT = f"sudo iptables -I OUTPUT -s {N2} -d {N3} -p tcp --dport 2380 -j ACCEPT"
BACK_OUT = f"sudo iptables -I OUTPUT -s {N3} -d {N2} -p tcp --sport 2380 -j ACCEPT"
BACK_IN = f"sudo iptables -I INPUT -s {N3} -d {N2} -p tcp --sport 2380 -j ACCEPT"
ESTABLISHED = "-A INPUT -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT"


def iptables_rules(*rules):
    return read(f"iptables {rule}" for rule in rules)


@pytest.mark.parametrize(
    # The rules of n3, the rules of n2, and each command with the node on which to run it.
    ("target_rules", "source_rules", "expected"),
    [
        pytest.param([], [], [], id="no rules"),
        pytest.param(
            [":INPUT ACCEPT [0:0]", "-A INPUT -p tcp -m tcp --dport 2380 -j DROP"],
            [],
            [("n3", IN)],
            id="port dropped",
        ),
        pytest.param(
            [f"-A INPUT -s {N2}/32 -p tcp -m multiport --dports 2379:2380 -j REJECT"],
            [],
            [("n3", IN)],
            id="range of ports rejected",
        ),
        pytest.param(
            ["-A INPUT -p udp -j DROP"], [], [("n3", IN)], id="a drop of UDP is a harmless false alarm"
        ),
        pytest.param(
            ["-A INPUT ! -s 10.0.0.9/32 -j DROP", ":INPUT ACCEPT [0:0]"],
            [],
            [("n3", IN)],
            id="all but one source dropped",
        ),
        pytest.param(
            [":INPUT DROP [0:0]", ESTABLISHED, "-A INPUT -p tcp -m tcp --dport 22 -j ACCEPT"],
            [],
            [("n3", IN)],
            id="only SSH accepted",
        ),
        pytest.param([], [":INPUT DROP [0:0]", ESTABLISHED], [], id="source accepts replies"),
        pytest.param(
            [], ["-A INPUT -p tcp -m tcp --dport 2380 -j DROP"], [], id="source closes only its own port"
        ),
        pytest.param(
            [":INPUT DROP [0:0]", ":OUTPUT DROP [0:0]"],
            [],
            [("n3", IN), ("n3", BACK_OUT)],
            id="target drops both ways",
        ),
        pytest.param([], [":OUTPUT DROP [0:0]"], [("n2", OUT)], id="source drops all output"),
        pytest.param(
            [],
            [f"-A INPUT -s {N3}/32 -m comment --comment 'a b' -j DROP"],
            [("n2", BACK_IN)],
            id="source drops the replies",
        ),
        pytest.param(
            [], [f"-A OUTPUT -d {N3}/32 -j DROP"], [("n2", OUT)], id="source drops output to the target"
        ),
        pytest.param(
            ["-A INPUT -p tcp --tcp-flags FIN,SYN,RST,ACK SYN -j REJECT"], [], [("n3", IN)], id="SYN rejected"
        ),
    ],
)
def test_blocking_chain_is_found_with_the_rule_that_opens_the_port(target_rules, source_rules, expected):
    source = HostRules("n2", N2, rules=iptables_rules(*source_rules))
    target = HostRules("n3", N3, rules=iptables_rules(*target_rules))
    assert list(opening_commands(source, target, 2380)) == expected


def test_iptables_rule_is_suggested_only_for_drops_outside_ufw_chains():
    """A drop that comes after the jump into ufw's chains is ufw's own, and `advise_without_rule` covers it."""
    source = HostRules("n2", N2)
    chains = (":INPUT DROP [0:0]", "-A INPUT -j ufw-before-input")
    dropped_by_ufw = HostRules("n3", N3, replace(iptables_rules(*chains), services=frozenset({"ufw"})))
    dropped_before_ufw = HostRules(
        "n3",
        N3,
        replace(iptables_rules("-A INPUT -p tcp --dport 2380 -j DROP", *chains), services=frozenset({"ufw"})),
    )
    assert list(opening_commands(source, dropped_by_ufw, 2380)) == []
    assert list(opening_commands(source, dropped_before_ufw, 2380)) == [("n3", IN)]


def test_nftables_and_ipv6_chains_get_matching_rules():
    rules = read(
        [
            "nft inet filter input INPUT",  # the family, the table, the chain, and INPUT or OUTPUT
            "nft ip6 mine in INPUT",
            "nft ip filter INPUT INPUT",
            "nft inet x;reboot input INPUT",  # an invalid name, which must not reach a command
            "nft inet filter output OUTPUT",
            "ip6tables :INPUT DROP [0:0]",
        ]
    )
    ipv6_commands = list(
        opening_commands(HostRules("n2", "fd00::2"), HostRules("n3", "fd00::3", rules=rules), 2380)
    )
    ipv6_rule = "ip6 saddr fd00::2 ip6 daddr fd00::3 tcp dport 2380 accept"
    assert ipv6_commands == [
        ("n3", "sudo ip6tables -I INPUT -s fd00::2 -d fd00::3 -p tcp --dport 2380 -j ACCEPT")
    ]

    ipv4_commands = list(opening_commands(HostRules("n2", N2), HostRules("n3", N3, rules=rules), 2380))
    assert ipv4_commands == [
        ("n3", f"sudo nft insert rule inet filter input ip saddr {N2} ip daddr {N3} tcp dport 2380 accept")
    ]
    assert ipv6_rule not in str(ipv4_commands)


def test_suggested_fix_uses_the_active_firewall() -> None:
    sources = ["10.0.0.1", "fd00::1"]
    ufw = str(advise_without_rule("n2", read(["service ufw"]).services, sources, 2380))
    assert "ufw allow from 10.0.0.1 to any port 2380 proto tcp; sudo ufw allow from fd00::1" in ufw
    assert "firewall-cmd" not in ufw
    assert "family=ipv6" in str(advise_without_rule("n2", {"firewalld"}, sources, 2380))
    assert "open port 2380 in the firewall between the hosts" in str(
        advise_without_rule("n2", (), sources, 2380)
    )
