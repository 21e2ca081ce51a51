"""Each mistake is named once, with its host and its setting or file, and its consequences are left out.

`cluster` is the evidence on three working members, which a test then breaks. n1 to n3 have the addresses 10.0.0.11 to
10.0.0.13, and the files /peer.pem, /server.pem and /ca.pem. `CA`, named "the CA", signed their
certificates. `LIST` is their member list.

`cluster.replies[source, target, port]` sets the outcome of one connection. A member that *stalls* runs but does not
answer, and one that *crashes* keeps exiting with the given line in its log.
"""

from collections import Counter
from dataclasses import replace
from itertools import permutations

import pytest

from etcdctl_remote.features.status import connection_causes
from etcdctl_remote.observed.connectivity import firewall, wording
from etcdctl_remote.observed.connectivity.attempt import Reach
from etcdctl_remote.observed.connectivity.differences import describe
from etcdctl_remote.observed.connectivity.evidence import SYSTEM_CAS
from etcdctl_remote.observed.connectivity.host_facts import FileState, ListeningSocket
from etcdctl_remote.observed.connectivity.routes import IpRoute
from etcdctl_remote.observed.connectivity.setup import Port
from etcdctl_remote.observed.connectivity.sockets import as_address
from etcdctl_remote.observed.connectivity.verdict import find_causes
from etcdctl_remote.observed.connectivity.wording import Connectivity
from etcdctl_remote.observed.diagnosis.log_patterns import Topic
from etcdctl_remote.observed.diagnosis.next_start import Limit
from etcdctl_remote.observed.state import Data
from etcdctl_remote.remote.runners import Unit
from etcdctl_remote.values.basis import UNCONFIRMED
from tests.unit.observed.host_states import IDS, LIST, NAMES, member

from .evidence_builder import CA, CLIENT, Cluster, address_of, issue

# The member list of a cluster in which no member has served yet.
UNSTARTED = tuple(member(name, started=False) for name in NAMES)
# Why a corrected setting is not enough, in the advice to move data aside.
KEEPS_IDENTITY = "data keeps the identity of"
IDS_OF_ANOTHER_CLUSTER = (0xC2, 1)  # the IDs of cluster and member, as a write-ahead log names them


@pytest.fixture
def cluster():
    return Cluster()


def assert_one_advice(cluster, *words):
    """Assert that there is exactly one line of advice, with all these words, and return it."""
    (line,) = cluster.advice()
    assert [word for word in words if word not in line] == [], line
    return line


def test_a_working_cluster_has_no_cause(cluster):
    assert cluster.advice() == []


def test_the_same_wrong_listener_on_all_members_is_one_cause_and_no_firewall(cluster):
    cluster.stall(*NAMES)
    for node in NAMES:
        cluster.set_flag(node, "listen-peer-urls", "https://127.0.0.1:2380")
    assert cluster.advice() == [
        "n1 is known to its peers at https://10.0.0.11:2380, but listens only on https://127.0.0.1:2380. It is the "
        "same on n2 and n3; correct --listen-peer-urls in the unit, then run `restart`"
    ]


def test_blocked_listening_port_is_blamed_on_the_host_that_has_the_firewall_rule(cluster):
    cluster.rules["n2"] = firewall.read(["iptables -A OUTPUT -p tcp --dport 2380 -j DROP"])
    cluster.replies["n2", "n1", Port.PEER] = Reach.TIMEOUT
    command = "`sudo iptables -I OUTPUT -s 10.0.0.12 -d 10.0.0.11 -p tcp --dport 2380 -j ACCEPT`"
    line = assert_one_advice(cluster, "port 2380 of n1 cannot be reached from n2", "drops", command)
    assert line.startswith("n2: ")


def test_a_client_port_is_closed_only_if_no_other_host_gets_in(cluster):
    cluster.replies["n1", "n3", Port.CLIENT] = Reach.REFUSED
    assert cluster.advice() == []

    cluster.replies["n2", "n3", Port.CLIENT] = Reach.REFUSED
    summary, fix = cluster.advice()
    assert (summary.code, fix.code) == ("client-port-closed", "client-port-closed")
    assert "port 2379 of n3," in summary


def test_a_stopped_member_is_no_cause_of_the_connections_to_it(cluster):
    cluster.stall("n2")
    cluster.change_observed("n2", unit=replace(cluster.members["n2"].observed.unit, pid=0))
    assert cluster.advice() == []


@pytest.mark.parametrize(
    ("url", "words"),
    [
        ("https://10.0.0.99:2379", "so it was not tried"),
        ("https://10.0.0.13:2379", "an address of n3"),
        ("https://127.0.0.1:2379", "leads every other host to itself"),
        ("https://10.0.0.12:2399", "listens only on https://10.0.0.12:2379"),
    ],
)
def test_a_wrong_client_url_is_blamed_and_not_the_certificate(cluster, url, words):
    cluster.set_flag("n2", "advertise-client-urls", url)
    cluster.change("n2", member_list=())
    assert_one_advice(cluster, "n2 advertises", "--advertise-client-urls", words)


@pytest.mark.parametrize(
    ("route", "words"),
    [
        (None, "n1 cannot resolve two.test"),
        (
            IpRoute(as_address("127.0.1.1"), hosts_line="2"),
            "resolves to 127.0.1.1 on n1 (line 2 of /etc/hosts)",
        ),
    ],
)
def test_a_name_is_blamed_on_the_host_where_it_resolves_wrongly(cluster, route, words):
    named = tuple(
        replace(each, peer_urls=("http://two.test:2380",)) if each.name == "n2" else each for each in LIST
    )
    cluster.change("n1", member_list=named)
    cluster.routes["n1", "two.test"] = route
    assert_one_advice(cluster, words)


@pytest.mark.parametrize(
    ("path", "flag"), [("/peer.pem", "--peer-cert-file"), ("/server.pem", "--cert-file")]
)
@pytest.mark.parametrize(
    ("addresses", "options", "words"),
    [
        (["10.0.0.12"], {"by": issue("another CA")}, '"another CA", which is not in /ca.pem'),
        (["10.0.0.12"], {"by": issue("the CA")}, "has another key"),
        (["10.0.0.12"], {"by": CA, "days": -1}, "expired on 2026-12-31"),
        (["10.0.0.12"], {"by": CA, "usages": [CLIENT]}, "may not be used as a server certificate"),
        (["10.0.0.13"], {"by": CA}, "lacks 10.0.0.12"),
    ],
)
def test_a_wrong_certificate_explains_its_failed_handshakes(cluster, path, flag, addresses, options, words):
    cluster.put_certificates("n2", path, issue("n2", addresses, **options))
    # n2 presents its peer certificate also when it connects, and the others then close the connection.
    if path == "/peer.pem":
        cluster.replies |= {("n2", other, Port.PEER): Reach.CLOSED for other in ("n1", "n3")}
    assert_one_advice(cluster, f"n2: {path} ({flag} in the unit)", words)


def test_a_rebuilt_host_with_a_new_ca_of_the_old_name_is_one_cause(cluster):
    namesake = issue("the CA")
    cluster.put_certificates("n3", "/ca.pem", namesake)
    for path in ("/peer.pem", "/server.pem"):
        cluster.put_certificates("n3", path, issue("n3", [address_of("n3")], by=namesake))
    cluster.replies |= {(*pair, Port.PEER): Reach.REJECTED for pair in permutations(NAMES, 2) if "n3" in pair}
    assert_one_advice(cluster, "n3 has another CA", "/ca.pem", "same name", "replace n3's certificates")


def test_a_second_ca_beside_the_usual_one_is_no_fault(cluster):
    cluster.put_certificates("n3", "/ca.pem", CA, issue("the next CA"))
    assert cluster.advice() == []


def test_a_source_address_that_the_peer_certificate_lacks_is_named(cluster):
    # n2's connections leave from 10.9.0.2, but its certificate names only 10.0.0.12.
    for other in ("n1", "n3"):
        cluster.routes["n2", address_of(other)] = IpRoute(
            as_address(address_of(other)), as_address("10.9.0.2")
        )
        cluster.replies["n2", other, Port.PEER] = Reach.CLOSED
    assert_one_advice(cluster, "n2: /peer.pem", "lacks 10.9.0.2")


def test_a_copied_value_is_not_shown_as_a_contrast(cluster):
    for name in NAMES:
        cluster.set_flag(name, "name", "n1" if name == "n2" else name)
    first, second, third = (cluster.members[name].setup for name in NAMES)
    assert describe(second, [first, third], ["name"]) == "--name in the unit is n1 on n2, and also on n1"


def test_a_rejection_of_good_certificates_names_the_restriction(cluster):
    cluster.set_flag("n2", "peer-cert-allowed-cn", "etcd")
    cluster.replies["n1", "n2", Port.PEER] = Reach.REJECTED
    assert_one_advice(
        cluster, "n2 rejects", "--peer-cert-allowed-cn in the unit is etcd on n2, but not set on n1"
    )


@pytest.mark.parametrize(("exceptions", "blamed"), [("", True), ("10.0.0.0/24", False), ("10.0.0.11", True)])
def test_a_proxy_is_blamed_unless_all_peers_are_excepted(cluster, exceptions, blamed):
    cluster.stall("n2")
    cluster.change_host_facts("n2", proxies={"https_proxy": "proxy.test:3128", "NO_PROXY": exceptions})
    assert ["https_proxy" in line for line in cluster.advice()] == ([True] if blamed else [])


def test_leaked_connections_name_the_limit_and_who_holds_them(cluster):
    limits = {"LimitNOFILE": Limit("/etc/x.conf", "LimitNOFILE=1024", size=1024)}
    cluster.change_host_facts(
        "n1", file_limit=1024, open_files=900, limits=limits, connections={2379: Counter({"10.0.0.7": 873})}
    )
    assert cluster.advice() == []

    # One client now holds nearly all files, and the member stops answering.
    cluster.change_host_facts("n1", connections={2379: Counter({"10.0.0.7": 1000})})
    cluster.replies |= {(source, "n1", Port.CLIENT): Reach.SILENT for source in NAMES}
    assert_one_advice(cluster, "LimitNOFILE=1024 in /etc/x.conf", "10.0.0.7 holds 1000")


def test_a_file_that_cannot_be_loaded_explains_the_exit(cluster):
    cluster.crash("n2", "fatal: discovery failed: tls: private key does not match public key")
    cluster.change("n2", key_fits={"peer-key-file": False})
    assert_one_advice(
        cluster, "/peer.key (--peer-key-file in the unit) is not the key of /peer.pem", "run `start`"
    )

    cluster.change_host_facts("n2", files={"/peer.key": FileState("denied")})
    assert_one_advice(cluster, "cannot be read by etcd's user")


def test_the_setting_is_doubted_before_a_file_of_another_kind_is_overwritten(cluster):
    cluster.crash("n2", "fatal: discovery failed: tls: found a certificate rather than a key")
    cluster.change("n2", key_fits={"peer-key-file": None})
    assert_one_advice(cluster, "holds no key", "correct --peer-key-file in the unit; only if /peer.key is")


@pytest.mark.parametrize(
    ("flag", "value", "line"),
    [
        (
            "election-timeout",
            "9",
            "--election-timeout[9ms] should be at least as 5 times as --heartbeat-interval",
        ),
        ("log-level", "loud", 'panic: unrecognized level: "loud"'),
    ],
)
def test_an_exit_names_the_setting_that_the_log_mentions(cluster, flag, value, line):
    cluster.set_flag("n2", flag, value)
    cluster.crash("n2", line)
    assert_one_advice(cluster, line, f"--{flag} in the unit is {value} on n2, but not set on n1")


def test_a_flag_that_no_etcd_knows_is_named_although_the_settings_lack_it(cluster):
    cluster.crash("n2", "flag provided but not defined: -no(pe")
    assert_one_advice(
        cluster, "not support the flag --no(pe", "; correct --no(pe in the unit, then run `start`"
    )


@pytest.mark.parametrize(
    "line",
    [
        pytest.param(
            "fatal: failed to open database: cannot allocate memory path=/data/member/snap/db", id="LimitAS"
        ),
        pytest.param(
            "fatal: discovery failed: listen tcp 10.0.0.12:2380: socket: address family not supported by protocol",
            id="RestrictAddressFamilies",
        ),
        pytest.param(
            "fatal: failed to listen on https://10.0.0.12:2380 for n2: operation not permitted", id="URL"
        ),
    ],
)
def test_a_setting_is_not_blamed_because_an_error_quotes_its_value(cluster, line):
    cluster.crash("n2", line)
    assert cluster.advice() == []


@pytest.mark.parametrize("flag", ["listen-peer-urls", "listen-client-urls", "listen-metrics-urls"])
@pytest.mark.parametrize(
    ("host", "line"),
    [
        ("10.0.0.9", "listen tcp 10.0.0.9:1: bind: cannot assign requested address"),
        ("two.test", "expected IP in URL for binding (http://two.test:1)"),
    ],
)
def test_of_the_urls_to_listen_on_only_that_without_an_address_of_the_host_is_blamed(
    cluster, flag, host, line
):
    cluster.set_flag("n2", flag, f"http://127.0.0.1:1,http://0.0.0.0:2,http://{host}:1")
    cluster.crash("n2", line)
    assert cluster.advice() == [
        f"n2 does not start: --{flag} in the unit has {host}, which is no address of its host; "
        f"correct --{flag} in the unit, then run `start`"
    ]


def test_an_absent_address_is_not_blamed_for_another_error_or_in_a_containers_network(cluster):
    cluster.set_flag("n2", "listen-metrics-urls", "http://10.0.0.9:1")
    cluster.crash("n2", "something that no rule has seen")
    assert cluster.advice() == []

    cluster.crash("n2", "listen tcp 10.0.0.9:1: bind: cannot assign requested address")
    cluster.change("n2", setup=replace(cluster.members["n2"].setup, has_own_network=True))
    assert cluster.advice() == []


@pytest.mark.parametrize("kind", [Topic.DATA, Topic.OWN])
def test_a_harmless_difference_is_not_blamed_for_an_exit(cluster, kind):
    """The log line is about the member's data or about its own host, so no differing setting can be the cause."""
    cluster.set_flag("n2", "max-wals", "1")
    cluster.crash("n2", "data-dir used by this member must be removed", kind)
    assert cluster.advice() == []


def test_a_difference_that_the_log_does_not_mention_is_left_to_the_evidence(cluster):
    cluster.set_flag("n2", "max-wals", "1")
    cluster.crash("n2", "something that no rule has seen")
    assert cluster.advice() == []


def test_a_taken_port_names_the_process(cluster):
    cluster.crash("n2", "bind: address already in use")
    cluster.change_host_facts("n2", listeners=(ListeningSocket(address=None, port=2380, process="nginx"),))
    assert_one_advice(cluster, "the process nginx listens on port 2380")


def test_another_members_name_at_the_first_start_blames_the_name(cluster):
    cluster.set_flag("n2", "name", "n1")
    cluster.crash("n2", "--initial-cluster has n1=https://10.0.0.11:2380 but missing from", Topic.SETUP)
    cluster.change_observed("n2", data=Data.EMPTY, ids_in_log=None)
    assert_one_advice(cluster, "; correct --name in the unit, then")


@pytest.mark.parametrize(
    # `own_list` is the member list in n3's own data.
    ("own_list", "has_command"),
    [
        pytest.param(UNSTARTED, True, id="never served"),
        pytest.param(LIST[2:], False, id="has served alone"),
        pytest.param((), False, id="list unknown"),
    ],
)
def test_data_of_another_cluster_is_moved_aside_by_a_command_only_if_it_never_served(
    cluster, own_list, has_command
):
    for node in ("n1", "n2"):
        cluster.change(node, member_list=(*LIST[:2], UNSTARTED[2]))
    cluster.set_flag("n3", "initial-cluster-token", "other")
    cluster.change_observed("n3", ids_in_log=IDS_OF_ANOTHER_CLUSTER)
    cluster.change("n3", member_list=own_list)
    line = assert_one_advice(
        cluster, "n3 has begun another cluster", "--initial-cluster-token", KEEPS_IDENTITY
    )
    assert ("`sudo sh -c" in line) == has_command


def test_a_member_whose_cluster_the_others_have_left_is_not_blamed(cluster):
    for node in ("n1", "n2"):
        cluster.change(node, member_list=(*LIST[:2], UNSTARTED[2]))
    cluster.change_observed("n3", ids_in_log=IDS_OF_ANOTHER_CLUSTER)
    line = assert_one_advice(
        cluster, "n3 may have the only copy", 'cluster_id to "c2"', "first check whether"
    )
    assert "`sudo" not in line
    assert "--node" not in line  # it would skip the comparison with other members and with backups
    assert "may be the newer" not in line

    cluster.change_host_facts("n1", has_snapshot=True)
    assert_one_advice(cluster, "has been restored or used, so its data may be the newer")


def test_a_former_member_is_never_advised_to_start_without_its_data(cluster):
    """The others list n3 as started, so it has been a member of their cluster."""
    cluster.change_observed("n3", ids_in_log=IDS_OF_ANOTHER_CLUSTER)
    assert cluster.advice() == []


def test_without_a_cause_the_tests_are_listed(cluster):
    cluster.stall("n2")
    assert cluster.advice() == []
    summary = wording.without_cause(replace(cluster.evidence(), untested={"n4": "it is unreachable"}), ["n2"])
    assert "6 of 6 new peer connections and 9 of 9 new client connections work" in summary.sentence
    assert "Not tested: n4, because it is unreachable" in summary.sentence


@pytest.mark.parametrize(
    ("stored", "restored", "moves"),
    [
        pytest.param(UNSTARTED, False, True, id="never served"),
        pytest.param(UNSTARTED, True, False, id="restored from a snapshot"),
        pytest.param((), False, False, id="list unknown"),
    ],
)
def test_a_wrong_peer_url_moves_data_aside_only_if_no_member_can_have_keys(cluster, stored, restored, moves):
    """`stored` is the member list in each member's data. `moves` says whether the advice moves that data aside."""
    cluster.stall(*NAMES)
    cluster.set_flag("n2", "initial-advertise-peer-urls", "https://10.0.0.99:2380")
    listed = tuple(
        replace(each, peer_urls=("https://10.0.0.99:2380",)) if each.id == IDS["n2"] else each
        for each in stored
    )
    for node in NAMES:
        cluster.change(node, member_list=listed)
        cluster.change_host_facts(node, has_snapshot=restored)
        founders = cluster.members[node].setup.flags["initial-cluster"]
        cluster.set_flag(node, "initial-cluster", founders.replace("10.0.0.12", "10.0.0.99"))
    assert (
        KEEPS_IDENTITY in assert_one_advice(cluster, "10.0.0.99", "--initial-advertise-peer-urls")
    ) == moves

    # The settings are corrected now, but the data still has the wrong URL.
    for node in NAMES:
        cluster.set_flag(node, "initial-cluster", founders)
    cluster.set_flag("n2", "initial-advertise-peer-urls", "https://10.0.0.12:2380")
    # Each member gets its own `sudo` command that moves its data aside.
    assert sum("`sudo" in line for line in cluster.advice()) == (len(NAMES) if moves else 0)


def test_tokens_that_hold_each_members_name_differ(cluster):
    for node in NAMES:
        cluster.change(node, member_list=UNSTARTED)
        cluster.set_flag(node, "initial-cluster-token", "token-n3" if node == "n3" else "token-n1")
    cluster.change_observed("n3", ids_in_log=IDS_OF_ANOTHER_CLUSTER)
    assert_one_advice(cluster, "is token-n3 on n3, but token-n1 on n1", KEEPS_IDENTITY)


def test_an_exit_is_not_blamed_on_settings_that_were_edited_after_it(cluster):
    cluster.set_flag("n2", "initial-cluster-state", "new")
    cluster.crash("n2", "cannot fetch cluster info from peer urls")
    cluster.change("n2", setup=replace(cluster.members["n2"].setup, runner=Unit("etcd.service", edited=True)))
    assert "is new" not in assert_one_advice(cluster, "has not loaded the edited etcd.service", "`start")


def test_a_member_does_not_start_empty_beside_restored_ones(cluster):
    for node in NAMES:
        cluster.change(node, member_list=UNSTARTED)
    cluster.change_host_facts("n1", has_snapshot=True)  # n1 was restored from a snapshot
    cluster.change_observed("n3", ids_in_log=IDS_OF_ANOTHER_CLUSTER)
    assert "`sudo" not in assert_one_advice(cluster, "`replace-node --name n3`")


def test_a_dead_peer_url_beside_one_that_works_is_no_fault(cluster):
    urls = ("https://10.0.0.12:2399", "https://10.0.0.12:2380")
    cluster.change("n1", member_list=(LIST[0], replace(LIST[1], peer_urls=urls), LIST[2]))
    assert cluster.advice() == []


def test_a_rejection_that_no_rule_explains_is_still_reported(cluster):
    cluster.replies["n1", "n2", Port.PEER] = Reach.REJECTED
    assert_one_advice(cluster, "n2 rejects a connection with n1's peer certificate", "`logs --node n2")


def test_a_server_certificate_that_the_system_trusts_is_no_fault(cluster):
    public = issue("a public CA")
    for node in NAMES:
        cluster.put_certificates(node, "/server.pem", issue(node, [address_of(node)], by=public))
    # Neither "Replace" nor "replace" is in the advice.
    assert "eplace" not in assert_one_advice(cluster, "a public CA", UNCONFIRMED)
    for node in NAMES:
        cluster.put_certificates(node, SYSTEM_CAS[0], public)
    assert cluster.advice() == []


def test_the_table_shows_no_link_whose_certificate_the_peers_reject(cluster):
    # n3 serves n1's certificate. Our test connections accept any certificate, but etcd on n1 would not.
    cluster.put_certificates("n3", "/peer.pem", issue("n1", [address_of("n1")], by=CA))
    cluster.replies["n3", "n1", Port.PEER] = Reach.CLOSED
    evidence = cluster.evidence()
    links = connection_causes._links(Connectivity(evidence, tuple(find_causes(evidence))))
    assert links["n1", "n3"] == Reach.REJECTED
    assert links["n3", "n1"] == Reach.REJECTED
    assert links["n3", "n2"] == Reach.OK  # as tested: only the connection to n1 was closed
