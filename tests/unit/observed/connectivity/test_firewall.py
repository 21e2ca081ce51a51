"""Find the firewall chain that blocks a port, and the command that opens the port in that chain."""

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
# n2 connects to n3. IN and OUT let its packets pass, and BACK_OUT and BACK_IN let n3's replies pass.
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
        ([], [], []),
        ([":INPUT ACCEPT [0:0]", "-A INPUT -p tcp -m tcp --dport 2380 -j DROP"], [], [("n3", IN)]),
        ([f"-A INPUT -s {N2}/32 -p tcp -m multiport --dports 2379:2380 -j REJECT"], [], [("n3", IN)]),
        (["-A INPUT -p udp -j DROP"], [], [("n3", IN)]),
        (["-A INPUT ! -s 10.0.0.9/32 -j DROP", ":INPUT ACCEPT [0:0]"], [], [("n3", IN)]),
        ([":INPUT DROP [0:0]", ESTABLISHED, "-A INPUT -p tcp -m tcp --dport 22 -j ACCEPT"], [], [("n3", IN)]),
        ([], [":INPUT DROP [0:0]", ESTABLISHED], []),
        ([], ["-A INPUT -p tcp -m tcp --dport 2380 -j DROP"], []),
        ([":INPUT DROP [0:0]", ":OUTPUT DROP [0:0]"], [], [("n3", IN), ("n3", BACK_OUT)]),
        ([], [":OUTPUT DROP [0:0]"], [("n2", OUT)]),
        ([], [f"-A INPUT -s {N3}/32 -m comment --comment 'a b' -j DROP"], [("n2", BACK_IN)]),
        ([], [f"-A OUTPUT -d {N3}/32 -j DROP"], [("n2", OUT)]),
        (["-A INPUT -p tcp --tcp-flags FIN,SYN,RST,ACK SYN -j REJECT"], [], [("n3", IN)]),
    ],
)  # fmt: skip
def test_blocking_chain_is_found_with_the_rule_that_opens_the_port(target_rules, source_rules, expected):
    source = HostRules("n2", N2, rules=iptables_rules(*source_rules))
    target = HostRules("n3", N3, rules=iptables_rules(*target_rules))
    assert list(opening_commands(source, target, 2380)) == expected


def test_iptables_rule_is_suggested_only_for_drops_outside_ufw_chains():
    source = HostRules("n2", N2)
    chains = (":INPUT DROP [0:0]", "-A INPUT -j ufw-before-input")
    behind = HostRules("n3", N3, replace(iptables_rules(*chains), services=frozenset({"ufw"})))
    before = HostRules(
        "n3",
        N3,
        replace(iptables_rules("-A INPUT -p tcp --dport 2380 -j DROP", *chains), services=frozenset({"ufw"})),
    )
    assert list(opening_commands(source, behind, 2380)) == []
    assert list(opening_commands(source, before, 2380)) == [("n3", IN)]


def test_nftables_and_ipv6_chains_get_matching_rules():
    rules = read(
        [
            "nft inet filter input INPUT",  # the family, the table, the chain, and INPUT or OUTPUT
            "nft ip6 mine in INPUT",
            "nft ip filter INPUT INPUT",
            "nft inet x;reboot input INPUT",
            "nft inet filter output OUTPUT",
            "ip6tables :INPUT DROP [0:0]",
        ]
    )
    six = list(opening_commands(HostRules("n2", "fd00::2"), HostRules("n3", "fd00::3", rules=rules), 2380))
    accept = "ip6 saddr fd00::2 ip6 daddr fd00::3 tcp dport 2380 accept"
    assert six == [("n3", "sudo ip6tables -I INPUT -s fd00::2 -d fd00::3 -p tcp --dport 2380 -j ACCEPT")]

    four = list(opening_commands(HostRules("n2", N2), HostRules("n3", N3, rules=rules), 2380))
    assert four == [
        ("n3", f"sudo nft insert rule inet filter input ip saddr {N2} ip daddr {N3} tcp dport 2380 accept")
    ]
    assert accept not in str(four)


def test_suggested_fix_uses_the_active_firewall() -> None:
    sources = ["10.0.0.1", "fd00::1"]
    ufw = advise_without_rule("n2", read(["service ufw"]).services, sources, 2380)
    assert "ufw allow from 10.0.0.1 to any port 2380 proto tcp; ufw allow from fd00::1" in ufw
    assert "firewall-cmd" not in ufw
    assert "family=ipv6" in advise_without_rule("n2", {"firewalld"}, sources, 2380)
    assert "open it in the firewall between the hosts" in advise_without_rule("n2", (), sources, 2380)
