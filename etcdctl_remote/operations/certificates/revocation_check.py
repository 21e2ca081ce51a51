"""Verify that every member refuses the revoked certificates and accepts a valid one."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import UTC, datetime

from ...errors import Failed
from ...observed.certificates.acceptance import Acceptance, Protocol, probe
from ...pki.authority import Authority, Credential, key_pem, new_key
from ...pki.crl import Port, ToRevoke
from ...pki.generation import Generation
from ...pki.profiles import Kind, Profile
from ...remote.host import Host
from ..rollout.stability import look_again
from ..session.session import Session

PROTOCOLS: Mapping[Port, tuple[Protocol, ...]] = {"client": ("h2", "http/1.1"), "peer": ("http/1.1",)}
"""What each port speaks."""
_WORDS: Mapping[Protocol, str] = {"h2": "gRPC", "http/1.1": "HTTP"}


def prove(session: Session, held: Generation, targets: Sequence[ToRevoke]) -> None:
    """Connect to every member with each revoked certificate, then with a valid one; Failed names wrong results."""
    shown = {target.revoked.serial: _shown(session, held, target) for target in targets}

    def ask(host: Host) -> list[str]:
        wrong: list[str] = []
        for target in targets:
            for port, own in shown[target.revoked.serial].items():
                wrong += _wrong(session, held, host, port, own)
        return wrong

    found = {
        name: wrong
        for name, wrong in session.fleet.each(ask, doing="connect to every member").items()
        if wrong
    }
    if found:
        raise Failed(
            "the revocation list is on the nodes, but the connection test failed on some members",
            "check `logs` on those nodes and fix the cause, then run the task again; "
            "it will only repeat the test",
            {name: "; ".join(dict.fromkeys(wrong)) for name, wrong in sorted(found.items())},
        )
    names = ", ".join(node.name for node in session.cluster.nodes)
    session.ui.tell(
        f"verified on {names}: new connections are refused with the revoked certificate, "
        "and accepted with a valid one"
    )


def _wrong(session: Session, held: Generation, host: Host, port: Port, revoked: Credential) -> list[str]:
    """Report what one port does wrong. The valid certificate goes last, to show that the link still worked."""
    cluster = session.observer.running(host.name)
    node = session.cluster.node(host.name)
    number = cluster.ports.client if port == "client" else cluster.ports.peer
    good = held.credential(node.name, Kind.CLIENT if port == "client" else Kind.PEER)
    if cluster.tls.plain_clients if port == "client" else cluster.tls.plain_peers:
        return [f"port {number} serves http, where no certificate is asked for: see `tls` in the inventory"]
    wrong = []
    for protocol in PROTOCOLS[port]:
        where = f"port {number} ({_WORDS[protocol]})"
        bad, fine = (_probed(host, node.bind, number, own, protocol) for own in (revoked, good))
        if bad.accepted is not False:
            wrong.append(f"{where} {_said(bad)}")
        if fine.accepted is not True:
            wrong.append(f"{where} does not accept a valid certificate: {fine.seen}")
    return wrong


def _probed(host: Host, address: str, port: int, own: Credential, protocol: Protocol) -> Acceptance:
    """Connect until the result is conclusive: the member may be busy."""
    return look_again(
        lambda: probe(host, address, port, own, protocol), lambda answer: answer.accepted is None
    )


def _said(bad: Acceptance) -> str:
    if bad.accepted:
        return "accepts the revoked certificate"
    return f"may still accept the revoked certificate: {bad.seen}"


def _shown(session: Session, held: Generation, target: ToRevoke) -> dict[Port, Credential]:
    """Choose what to present to each port: the certificate itself, or a twin."""
    if target.credential:
        return dict.fromkeys(target.revoked.ports, target.credential)
    signers = held.authorities.by_port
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
    return {port: _same_serial(signers[port], target.revoked.serial) for port in target.revoked.ports}


def _same_serial(signer: Authority, serial: str) -> Credential:
    """A certificate like the revoked one: etcd compares serials only."""
    key = new_key("ecdsa-p256")
    profile = Profile("revoked", (), (), ("client",), 1, uris=("urn:etcdctl-remote:revoked",))
    return Credential(
        signer.certify(profile, key.public_key(), datetime.now(UTC), int(serial, 16)), key_pem(key)
    )
