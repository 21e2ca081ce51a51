"""Verify that every member refuses the revoked certificates and accepts a valid one."""

from collections.abc import Callable, Mapping, Sequence
from datetime import UTC, datetime
from functools import partial

from ...engine.rollout.stability import look_again
from ...engine.session.session import Session
from ...errors import Failed
from ...pki.authority import Authority, Credential, key_pem, new_key
from ...pki.crl import Port, ToRevoke
from ...pki.generation import Generation
from ...pki.profiles import Kind, Profile
from ...remote.host import Host
from .acceptance import Acceptance, Protocol, probe

PROTOCOLS: Mapping[Port, tuple[Protocol, ...]] = {"client": ("h2", "http/1.1"), "peer": ("http/1.1",)}
_PROTOCOL_NAMES: Mapping[Protocol, str] = {"h2": "gRPC", "http/1.1": "HTTP"}


def verify_revocation(session: Session, generation: Generation, targets: Sequence[ToRevoke]) -> None:
    """Connect to every member with each revoked certificate, then with a valid one; Failed names wrong results."""
    credentials = {
        target.revoked.serial: _choose_credentials(session, generation, target) for target in targets
    }

    def test_member(host: Host) -> list[str]:
        failures: list[str] = []
        for target in targets:
            for port, credential in credentials[target.revoked.serial].items():
                failures += _test_port(session, generation, host, port, credential)
        return failures

    answers = session.fleet.each(test_member, doing="connect to every member")
    by_node = {name: failures for name, failures in answers.items() if failures}
    if by_node:
        raise Failed(
            "the revocation list is on the nodes, but the connection test failed on some members",
            "check `logs` on those nodes and fix the cause, then run the task again; "
            "it will only repeat the test",
            {name: "; ".join(dict.fromkeys(failures)) for name, failures in sorted(by_node.items())},
        )
    names = ", ".join(node.name for node in session.cluster.nodes)
    session.ui.tell(
        f"verified on {names}: new connections are refused with the revoked certificate, "
        "and accepted with a valid one"
    )


def _test_port(
    session: Session, generation: Generation, host: Host, port: Port, revoked: Credential
) -> list[str]:
    """Report what one port does wrong. A valid certificate is tried last, to show that a refusal was no network fault."""
    cluster = session.observer.running(host.name)  # the settings in use, not those of the inventory
    node = session.cluster.node(host.name)
    port_number = cluster.ports.client if port == "client" else cluster.ports.peer
    valid = generation.credential(node.name, Kind.CLIENT if port == "client" else Kind.PEER)
    plain = cluster.tls.plain_clients if port == "client" else cluster.tls.plain_peers
    if plain:
        return [
            f"port {port_number} serves http, where no certificate is asked for: see `tls` in the inventory"
        ]
    failures = []
    for protocol in PROTOCOLS[port]:
        where = f"port {port_number} ({_PROTOCOL_NAMES[protocol]})"
        connect = partial(probe, host, node.bind_address, port_number)
        with_revoked = _probe_until_sure(session, host, partial(connect, revoked, protocol))
        with_valid = _probe_until_sure(session, host, partial(connect, valid, protocol))
        if with_revoked.accepted is not False:  # None means that the answer was unclear
            failures.append(f"{where} {_describe_acceptance(with_revoked)}")
        if with_valid.accepted is not True:
            failures.append(f"{where} does not accept a valid certificate: {with_valid.detail}")
    return failures


def _probe_until_sure(session: Session, host: Host, connect: Callable[[], Acceptance]) -> Acceptance:
    """Connect until the result is conclusive: the member may be busy."""

    def doubt(answer: Acceptance) -> str:
        return f"{host.name} gives no clear answer: {answer.detail}" if answer.accepted is None else ""

    return look_again(connect, doubt, session.ui.tell)


def _describe_acceptance(with_revoked: Acceptance) -> str:
    if with_revoked.accepted:
        return "accepts the revoked certificate"
    return f"may still accept the revoked certificate: {with_revoked.detail}"


def _choose_credentials(session: Session, generation: Generation, target: ToRevoke) -> dict[Port, Credential]:
    """Choose what to present to each port: the certificate itself, or a temporary one with its serial."""
    if target.credential:
        return dict.fromkeys(target.revoked.ports, target.credential)
    signers = generation.authorities.by_port
    if any(signers[port].key is None for port in target.revoked.ports):
        raise Failed(
            f"the revocation list is on the nodes, but it is not verified that members refuse {target}: "
            "the test needs its key or the CA's key, and this computer has neither",
            "ask its owner to run `etcdctl endpoint health` with that certificate; the command must fail",
        )
    session.ui.tell(
        f"the key of {target} is not on this computer, "
        "so the test uses a temporary certificate with the same serial, "
        "signed by this cluster's CA. Its key is discarded afterwards"
    )
    return {port: _sign_with_serial(signers[port], target.revoked.serial) for port in target.revoked.ports}


def _sign_with_serial(signer: Authority, serial: str) -> Credential:
    """Sign a temporary certificate with a revoked serial. etcd compares only serials, so it must refuse this one too."""
    key = new_key("ecdsa-p256")
    profile = Profile(
        "revoked", dns=(), addresses=(), usages=("client",), days=1, uris=("urn:etcdctl-remote:revoked",)
    )
    certificate = signer.certify(profile, key.public_key(), datetime.now(UTC), serial=int(serial, 16))
    return Credential(certificate, key_pem(key))
