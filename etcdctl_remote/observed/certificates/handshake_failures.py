"""Find the certificates on the hosts that make every new connection fail. Pure.

One such certificate makes many handshakes fail, so `status` and `check` report that certificate instead of each failure.
"""

from collections.abc import Iterator, Mapping

from ...desired.inventory.model import ClusterSpec
from ...pki import chain, rotation
from ...pki.profiles import Kind
from ...values.finding import Finding
from ...values.fix import run, when
from ..host.addresses import addresses_in
from ..state import ClusterState
from . import leaf_checks
from .on_node import NodeCertificates
from .pem_files import parse_bundle
from .report_model import CLIENT_CA, PEER_CA, Survey

_EFFECT = "so new connections fail"
_WARNING = ("Do not restart any member",)


def certificate_causes(survey: Survey) -> dict[str, Finding]:
    """Return the advice for each affected node. Nodes with the same cause share one sentence."""
    nodes = {name: on_node for name, on_node in survey.nodes.items() if on_node.files}
    if not survey.generation or not any(_kinds_in_use(survey)):  # no certificate store, or no port with TLS
        return {}
    if rotation.expired_ports(survey.generation.authorities, survey.now):
        end = min(ca.not_after for ca in survey.generation.authorities.by_port.values())
        problem = f"the CA has expired ({end:%Y-%m-%d %H:%M} UTC), {_EFFECT}"
        fix = run("rotate-certs").which("creates a new CA and restarts all members together")
        affected = [name for name, on_node in nodes.items() if _ca_expired(survey, on_node)]
        return dict.fromkeys(affected, Finding("certificate-expired", problem, fix, _WARNING))
    descriptions = {}
    for name, on_node in nodes.items():
        if description := next(_foreign_leaves(survey, on_node), ""):
            descriptions[name] = description
    problems = " and ".join(f"{name} has {description}" for name, description in sorted(descriptions.items()))
    fix = run("rotate-certs").which("gives each node its own again")
    return dict.fromkeys(descriptions, Finding("wrong-certificate", f"{problems}, {_EFFECT}", fix, _WARNING))


def uncertified_addresses(
    cluster: ClusterSpec, state: ClusterState, on_disk: Mapping[str, NodeCertificates]
) -> Iterator[tuple[str, Finding]]:
    """Find the members that run at an address which their certificate lacks, as after an edit of their unit."""
    stalled_with_files = on_disk.keys() & state.installed.keys() & set(state.up_but_not_serving)
    for name in sorted(stalled_with_files):
        endpoint = state.installed[name].endpoint
        leaves = parse_bundle(on_disk[name].pem("server.crt"))
        if not (leaves and endpoint.startswith("https://")):
            continue
        for address in addresses_in([endpoint]) - leaves[0].names:
            problem = f"{name} listens on {address}, but {on_disk[name].place}/server.crt lacks that address"
            fix = run("rotate-certs").then(run("readdress").remark("for the stored peer URL"))
            if cluster.node(name).address != address:
                fix = when("if that is its new address", f"write it into `nodes.{name}`").then(fix)
            yield name, Finding("wrong-certificate", f"{problem}, so clients reject it", fix)


def _kinds_in_use(survey: Survey) -> Iterator[Kind]:
    if not survey.cluster.tls.plain_peers:
        yield Kind.PEER
    if not survey.cluster.tls.plain_clients:
        yield Kind.SERVER


def _ca_expired(survey: Survey, on_node: NodeCertificates) -> bool:
    """Whether all CAs in one of a host's bundles have expired, by the host's clock.

    The host decides, because this computer may have an old store or a wrong clock.
    """
    host_time = survey.now + on_node.clock_ahead if on_node.clock_ahead else survey.now
    bundles = filter(None, (parse_bundle(on_node.pem(name)) for name in leaf_checks.BUNDLES.values()))
    return any(all(ca.not_after <= host_time for ca in cas) for cas in bundles)


def _foreign_leaves(survey: Survey, on_node: NodeCertificates) -> Iterator[str]:
    """Describe a host's certificates that are another node's, or that come from a CA which the host does not trust."""
    for kind in _kinds_in_use(survey):
        stored = leaf_checks.stored_leaf(survey, on_node.node, kind)
        leaves = parse_bundle(on_node.pem(f"{kind.stem}.crt"))
        if not (stored and leaves):
            continue
        leaf, *intermediates = leaves
        if leaf.fingerprint == stored.fingerprint:
            continue
        for node in survey.cluster.nodes:
            other = leaf_checks.stored_leaf(survey, node.name, kind)
            if other and leaf.names == other.names and leaf.names != stored.names:
                yield f"{node.name}'s certificates"
        role = PEER_CA if kind is Kind.PEER else CLIENT_CA
        cas = [ca.certificate for ca in parse_bundle(on_node.pem(leaf_checks.BUNDLES[role]))]
        if cas and not chain.leads_to(leaf.certificate, [ca.certificate for ca in intermediates], cas):
            yield "a certificate from another CA"
