"""The `Basis` of each cause. Only a failed attempt or a certain fact may refuse a task.

An objection to a file is dropped if linked members have started with that file.

A *cause* explains why members cannot connect. Its basis is SEEN (an attempt failed), CERTAIN (we read a decisive fact)
or INFERRED (only our model of etcd says so). An *objection* is a fault that we find in a file, and members are *linked*
while they have open connections to their peers. `Cluster` builds the evidence of three working members, and its methods
break it.
"""

from dataclasses import replace

import pytest

from etcdctl_remote.observed.connectivity.attempt import Reach
from etcdctl_remote.observed.connectivity.host_facts import FileState
from etcdctl_remote.observed.connectivity.routes import IpRoute
from etcdctl_remote.observed.connectivity.setup import Port
from etcdctl_remote.observed.connectivity.sockets import as_address
from etcdctl_remote.observed.connectivity.verdict import find_causes
from etcdctl_remote.observed.member.member_state import Served, Wire
from etcdctl_remote.values.basis import Basis
from tests.unit.observed.host_states import LIST, NAMES

from .evidence_builder import CA, Cluster, address_of, issue


@pytest.fixture
def cluster():
    """All members have started with the files that they have now."""
    cluster = Cluster()
    for node, member in cluster.members.items():
        cluster.change_host_facts(
            node, files=dict.fromkeys(member.host.files, FileState("readable", unchanged_since_start=True))
        )
    return cluster


def peer_cause_bases(cluster):
    """Return the bases of all causes that concern the peer port. An empty set means that nothing is reported."""
    return {cause.basis for cause in find_causes(cluster.evidence()) if cause.has(Port.PEER.trait)}


def touch(cluster, node, path):
    """Mark a file as changed since etcd started."""
    cluster.change_host_facts(node, files={**cluster.members[node].host.files, path: FileState("readable")})


def edit_config(cluster):
    """Give n2 a configuration file that has changed since its start."""
    cluster.change("n2", setup=replace(cluster.members["n2"].setup, config_file="/etcd.yaml"))
    touch(cluster, "n2", "/etcd.yaml")


def lose_links(cluster, node):
    cluster.change_observed(node, wire=Wire(Served(), Served(), links=frozenset()))


def list_n2_at(cluster, *urls):
    """Give n2 these peer URLs in the member list of every member."""
    for node in NAMES:
        cluster.change(node, member_list=(LIST[0], replace(LIST[1], peer_urls=urls), LIST[2]))


# Faults that we find in n2's files.
OBJECTIONS = {
    "another issuer": lambda cluster: cluster.put_certificates(
        "n2", "/peer.pem", issue("n2", ["10.0.0.12"], by=issue("other"))
    ),
    "another address": lambda cluster: cluster.put_certificates(
        "n2", "/peer.pem", issue("n2", ["10.0.0.99"], by=CA)
    ),
    "another CA": lambda cluster: cluster.put_certificates("n2", "/ca.pem", issue("other")),
}
# Reasons why the running members no longer prove that those files work.
DOUBTS = {
    "its certificate has changed": lambda cluster: touch(cluster, "n2", "/peer.pem"),
    "a peer's CA has changed": lambda cluster: touch(cluster, "n1", "/ca.pem"),
    "its config file has changed": edit_config,
    "it has no links": lambda cluster: lose_links(cluster, "n2"),
    "it does not serve": lambda cluster: cluster.stall("n2"),
}


@pytest.mark.parametrize("doubt", DOUBTS)
@pytest.mark.parametrize("objection", OBJECTIONS)
def test_an_objection_is_dropped_only_while_both_sides_are_linked_with_the_same_files(
    cluster, objection, doubt
):
    OBJECTIONS[objection](cluster)
    assert peer_cause_bases(cluster) == set()
    DOUBTS[doubt](cluster)
    assert peer_cause_bases(cluster) == {Basis.CERTAIN}


def test_a_key_that_we_cannot_read_counts_only_if_it_has_changed(cluster):
    cluster.change("n2", key_fits={"peer-key-file": None})  # None: the key is unusable
    assert peer_cause_bases(cluster) == set()
    touch(cluster, "n2", "/peer.key")
    assert peer_cause_bases(cluster) == {Basis.CERTAIN}


def test_a_certificate_that_has_expired_since_is_still_judged(cluster):
    cluster.put_certificates("n2", "/peer.pem", issue("n2", [address_of("n2")], by=CA, days=-1))
    assert peer_cause_bases(cluster) == {Basis.CERTAIN}


def test_a_failed_attempt_counts_although_the_members_are_linked(cluster):
    cluster.replies["n1", "n2", Port.PEER] = Reach.TIMEOUT  # n1's attempt to reach n2's peer port
    assert peer_cause_bases(cluster) == {Basis.SEEN}


def test_a_changed_file_that_we_cannot_parse_is_not_judged(cluster):
    for path in ("/peer.pem", "/ca.pem"):
        cluster.put_certificates("n2", path)  # no certificate could be parsed
        touch(cluster, "n2", path)
    assert cluster.advice() == []


def test_a_missing_setting_for_the_ca_is_an_inference_until_a_connection_is_rejected(cluster):
    """Without a CA file, n2 trusts the system's CAs, and those do not include ours."""
    cluster.set_flag("n2", "peer-trusted-ca-file", None)
    cluster.set_flag("n2", "peer-client-cert-auth", "true")
    cluster.put_certificates("n2", "/etc/ssl/certs/ca-certificates.crt", issue("a public CA"))
    assert peer_cause_bases(cluster) == set()
    touch(cluster, "n2", "/etc/ssl/certs/ca-certificates.crt")
    assert peer_cause_bases(cluster) == {Basis.INFERRED}
    cluster.replies["n1", "n2", Port.PEER] = Reach.REJECTED
    assert peer_cause_bases(cluster) == {Basis.SEEN}


def test_a_renewed_certificate_for_one_of_two_peer_urls_is_an_inference(cluster):
    list_n2_at(cluster, "https://10.0.0.12:2380", "https://two.test:2380")
    # The second name resolves to n2's address too, but n2's certificate lacks it.
    cluster.routes |= {(node, "two.test"): IpRoute(as_address("10.0.0.12")) for node in NAMES}
    touch(cluster, "n2", "/peer.pem")
    assert peer_cause_bases(cluster) == {Basis.INFERRED}


def test_an_address_that_is_not_tried_is_judged_by_the_members_links(cluster):
    list_n2_at(cluster, "http://two.test:2380")
    # The name resolves to an address that is no node's, so we do not connect to it.
    cluster.routes |= {(node, "two.test"): IpRoute(as_address("10.9.9.9")) for node in NAMES}
    assert peer_cause_bases(cluster) == set()
    lose_links(cluster, "n2")
    assert peer_cause_bases(cluster) == {Basis.SEEN}
    cluster.stall("n2")
    assert peer_cause_bases(cluster) == {Basis.INFERRED}


def test_auto_tls_ignores_a_leftover_ca(cluster):
    for node in NAMES:
        cluster.set_flag(node, "peer-cert-file", None)
        cluster.set_flag(node, "peer-auto-tls", "true")
        cluster.set_flag(node, "peer-trusted-ca-file", "/gone.pem")
        cluster.change_host_facts(node, files={"/gone.pem": FileState("missing")})
    assert cluster.advice() == []
