"""Build the connection evidence of a working three-member TLS cluster, with methods that break it."""

import ipaddress
from dataclasses import replace
from datetime import UTC, datetime, timedelta

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from etcdctl_remote.desired.host import identity
from etcdctl_remote.observed.connectivity import wording
from etcdctl_remote.observed.connectivity.attempt import Reach, Reply
from etcdctl_remote.observed.connectivity.evidence import Attempt, ConnectionEvidence, MemberFacts
from etcdctl_remote.observed.connectivity.host_facts import FileState, HostFacts, ListeningSocket
from etcdctl_remote.observed.connectivity.routes import IpRoute
from etcdctl_remote.observed.connectivity.setup import MemberSetup, Port
from etcdctl_remote.observed.connectivity.sockets import as_address
from etcdctl_remote.observed.connectivity.verdict import find_causes
from etcdctl_remote.observed.diagnosis.log_reader import Failure
from etcdctl_remote.observed.diagnosis.remedies import AttachedWording
from etcdctl_remote.observed.host.addresses import HostNetwork
from etcdctl_remote.observed.host.unit_state import UnitState
from etcdctl_remote.pki import chain
from etcdctl_remote.pki.inspect import read_leaf
from tests.unit.observed.host_states import LIST, NAMES, serving_host

NOW = datetime(2027, 1, 1, tzinfo=UTC)
SERVER = ExtendedKeyUsageOID.SERVER_AUTH
CLIENT = ExtendedKeyUsageOID.CLIENT_AUTH


def address_of(node):
    return f"10.0.0.1{node[1]}"


def issue(name, addresses=(), by=None, usages=(SERVER, CLIENT), days=365):
    """Return a certificate and its key. `by` is such a pair of the issuer; without it, the result is a CA."""
    key = ec.generate_private_key(ec.SECP256R1())
    subject = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, name)])
    issuer, signing_key = subject, key
    if by:
        ca_leaf, signing_key = by
        issuer = ca_leaf.certificate.subject
    builder = x509.CertificateBuilder(issuer, subject, key.public_key(), x509.random_serial_number())
    builder = builder.not_valid_before(NOW - timedelta(days=9)).not_valid_after(NOW + timedelta(days=days))
    if by:
        builder = builder.add_extension(x509.ExtendedKeyUsage(usages), critical=False)
    if addresses:
        names = [x509.IPAddress(ipaddress.ip_address(address)) for address in addresses]
        builder = builder.add_extension(x509.SubjectAlternativeName(names), critical=False)
    return read_leaf(chain.pem([builder.sign(signing_key, hashes.SHA256())])), key


CA = issue("the CA")


def _member(node):
    address = address_of(node)
    flags = {
        "name": node,
        "data-dir": "/data",
        "initial-cluster": ",".join(f"{name}=https://{address_of(name)}:2380" for name in NAMES),
    }
    for side, port, stem in ((Port.PEER, 2380, "peer"), (Port.CLIENT, 2379, "server")):
        flags |= dict.fromkeys((side.listen, side.advertise), f"https://{address}:{port}")
        files = {"cert-file": f"/{stem}.pem", "key-file": f"/{stem}.key", "trusted-ca-file": "/ca.pem"}
        flags |= {side.flag(name): path for name, path in files.items()}
    leaf, _ = issue(node, [address], CA)
    host = HostFacts(
        network=HostNetwork((ipaddress.ip_interface(f"{address}/24"),)),
        files={path: FileState("readable") for flag, path in flags.items() if flag.endswith("-file")},
    )
    cluster_id = identity.cluster_id(entry.id for entry in LIST)
    observed = replace(serving_host(node), clock=NOW.timestamp(), ids_in_log=(cluster_id, 1))
    setup = MemberSetup(node, flags, lambda flag: f"--{flag} in the unit", frozenset({address}))
    ca_leaf, _ = CA
    bundles = {"/ca.pem": (ca_leaf,), "/peer.pem": (leaf,), "/server.pem": (leaf,)}
    return MemberFacts(setup, observed, host, bundles, member_list=LIST)


class Cluster:
    """Three members that a test can change.

    `replies` overrides the outcome of single connection attempts, by source, target and port. `routes` overrides where a
    name leads from a node; None if it does not resolve. `rules` has the firewall rules of each node.
    """

    def __init__(self):
        self.members = {node: _member(node) for node in NAMES}
        self.replies = {}
        self.routes = {}
        self.rules = {}

    def change(self, node, **fields):
        """Replace fields of a node's `MemberFacts`."""
        self.members[node] = replace(self.members[node], **fields)

    def set_flag(self, node, flag, value):
        """Set a flag of etcd. None removes the flag."""
        setup = self.members[node].setup
        flags = {name: text for name, text in {**setup.flags, flag: value}.items() if text is not None}
        self.change(node, setup=replace(setup, flags=flags))

    def put_certificates(self, node, path, *issued):
        """Replace the certificates in a node's file."""
        self.change(node, bundles={**self.members[node].bundles, path: tuple(leaf for leaf, _ in issued)})

    def change_host_facts(self, node, **facts):
        """Replace fields of a node's `HostFacts`."""
        self.change(node, host=replace(self.members[node].host, **facts))

    def change_observed(self, node, **state):
        """Replace fields of a node's `HostState`."""
        self.change(node, observed=replace(self.members[node].observed, **state))

    def stall(self, *nodes):
        """Make these members stop answering, while their processes keep running."""
        for node in nodes:
            self.change_observed(node, endpoint=None, members=None)

    def crash(self, node, line, kind=None):
        """Make a member exit again and again, with this line in its log."""
        self.stall(node)
        self.change_observed(
            node,
            unit=UnitState("activating", "auto-restart"),
            failure=Failure((line,), kind=kind, ended=True),
        )

    def evidence(self):
        members = {node: self._with_listeners(member) for node, member in self.members.items()}
        evidence = ConnectionEvidence(members, rules=self.rules)
        return replace(evidence, attempts=tuple(self._attempt(members, path) for path in evidence.paths()))

    def advice(self):
        evidence = self.evidence()
        hosts = tuple(member.observed for member in evidence.members.values())
        test = wording.Connectivity(evidence, tuple(find_causes(evidence)), AttachedWording(hosts))
        findings = test.findings(test.causes)
        return [finding.sentence for finding in findings]

    def _with_listeners(self, member):
        urls = [url for side in Port for url in member.setup.urls(side.listen)] if member.runs else []
        listeners = (
            ListeningSocket(as_address(url.host) or as_address("127.0.0.1"), url.port, "etcd") for url in urls
        )
        return replace(
            member, host=replace(member.host, listeners=(*listeners, *(member.host.listeners or ())))
        )

    def _attempt(self, members, path):
        """Simulate a connection: it works if its route leads to a listener, unless `replies` says otherwise."""
        direct = IpRoute(as_address(path.url.host), as_address(address_of(path.source)))
        route = self.routes.get((path.source, path.url.host), direct)
        if route is None:
            return Attempt(path, None, Reply(Reach.UNTRIED), unresolved=True)
        target = members[path.target]
        if route.address not in target.host.addresses:
            return Attempt(path, route, Reply(Reach.UNTRIED))
        listens = any(listener.takes(route.address, path.url.port) for listener in target.host.listeners)
        outcome = Reach.OK if listens else Reach.REFUSED
        outcome = self.replies.get((path.source, path.target, path.side), outcome)
        served = target.certificates(path.side.flag("cert-file")) if outcome is Reach.OK else ()
        return Attempt(
            path, route, Reply(outcome, certificate=chain.pem(leaf.certificate for leaf in served))
        )
