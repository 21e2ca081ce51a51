"""TLS handshakes in memory, as strict as OpenSSL can make them."""

import ssl
from pathlib import Path

from etcdctl_remote.pki.authority import Credential


def handshake(
    folder: Path,
    *,
    server: Credential,
    server_trusts: bytes,
    name: str,
    client: Credential | None,
    client_trusts: bytes,
) -> tuple[str, str]:
    """Do a handshake. The server demands a certificate, and the client expects the server to have `name`.

    Returns the common names of the server's certificate and of the client's.
    """
    listener = _context(ssl.PROTOCOL_TLS_SERVER, folder / "server", server, server_trusts)
    listener.verify_mode = ssl.CERT_REQUIRED
    dialler = _context(ssl.PROTOCOL_TLS_CLIENT, folder / "client", client, client_trusts)
    return _exchange(listener, dialler, name)


def _context(protocol: int, place: Path, credential: Credential | None, trust: bytes) -> ssl.SSLContext:
    context = ssl.SSLContext(protocol)
    context.verify_flags |= ssl.VERIFY_X509_STRICT
    context.load_verify_locations(cadata=trust.decode())
    if credential:
        place.write_bytes(credential.certificate_pem + credential.key_pem.reveal)
        context.load_cert_chain(place)
    return context


def _exchange(listener: ssl.SSLContext, dialler: ssl.SSLContext, name: str) -> tuple[str, str]:
    """Carry bytes between both ends until each has finished; raise what either raises."""
    to_server = ssl.MemoryBIO()
    to_client = ssl.MemoryBIO()
    server = listener.wrap_bio(to_server, to_client, server_side=True)
    client = dialler.wrap_bio(to_client, to_server, server_hostname=name)
    waiting = {server, client}
    for _ in range(10):
        for end in (client, server):
            try:
                end.do_handshake()
                waiting.discard(end)
            except ssl.SSLWantReadError:
                continue
    assert not waiting, "the handshake never ended"
    return _common_name(client), _common_name(server)


def _common_name(end: ssl.SSLObject) -> str:
    """Return the common name in the certificate of this end's peer."""
    certificate = end.getpeercert()
    assert certificate
    names = [value for part in certificate["subject"] for key, value in part if key == "commonName"]  # type: ignore[str-unpack]
    return str(*names)
