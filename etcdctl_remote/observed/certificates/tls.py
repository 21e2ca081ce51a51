"""TLS contexts with which this computer makes, through SSH tunnels, the handshakes that etcd or etcdctl would make."""

import functools
import os
import secrets
import ssl
import tempfile
from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from cryptography.hazmat.primitives.serialization import (
    BestAvailableEncryption,
    Encoding,
    PrivateFormat,
    load_pem_private_key,
)

from ...etcd.api.stream import Stream
from ...local import presence
from ...pki import chain
from ...pki.authority import Credential
from ...pki.generation import Generation
from ...pki.profiles import Kind
from ...remote.host import Tunnel

CURVE = "prime256v1"
"""A key exchange group that etcd supports too. With OpenSSL 3.0's own choice, a handshake takes 7 ms longer."""
_AS_WEAK_AS_GO = "DEFAULT:@SECLEVEL=1"
"""Python's default rejects RSA keys of 1024 bits, with which another tool's etcd may run."""
_NO_CHECK_TIME = 0x200000
"""OpenSSL's X509_V_FLAG_NO_CHECK_TIME, for which the ssl module has no name."""
ANSWER = b"HTTP/1.1 503 Service Unavailable\r\nConnection: close\r\nContent-Length: 0\r\n\r\n"
"""What `answer` responds while it plays etcd in a test of the network. It is an error, so that an application which
writes to that node meanwhile does not take its write for done."""


@dataclass(frozen=True)
class Contexts:
    """The TLS contexts of one node as server (`serve`) and as client (`dial`), by port: `client` or `peer`."""

    serve: Mapping[str, ssl.SSLContext]
    dial: Mapping[str, ssl.SSLContext]


def contexts(generation: Generation, nodes: Iterable[str]) -> dict[str, Contexts]:
    """Load every node's certificates, as etcd on that node will use them."""
    return {node: _contexts(generation, node) for node in nodes}


HTTP1 = "http/1.1"
HTTP2 = "h2"


def client(generation: Generation, node: str, speaks: str = HTTP1) -> ssl.SSLContext:
    """Return the context of etcdctl on a node, with the node's client certificate. `speaks` is the protocol for ALPN."""
    return verifying_context(generation.client(node), generation, speaks)


def verifying_context(own: Credential, generation: Generation, speaks: str) -> ssl.SSLContext:
    """Return the context of a client that presents `own`, and verifies the server."""
    return _context(ssl.PROTOCOL_TLS_CLIENT, _trust_bundle(generation, generation.ca_bundle), own, speaks)


def peer(generation: Generation, node: str) -> ssl.SSLContext:
    """Return the context of a member that connects to a peer."""
    peers = _trust_bundle(generation, generation.peer_ca_bundle)
    return context_with_cas(peers, generation.credential(node, Kind.PEER))


def context_with_cas(bundle: bytes, own: Credential) -> ssl.SSLContext:
    """Return the context of a client that presents `own`, and verifies the server with these CAs."""
    return _context(ssl.PROTOCOL_TLS_CLIENT, bundle, own)


def _trust_bundle(generation: Generation, bundle: bytes) -> bytes:
    """Add to a CA bundle the members' certificates that have the same subject as their CA.

    Many guides for cfssl make such certificates. etcd accepts them, but OpenSSL takes them for self-signed, so it must
    trust each one directly. They come after the CAs, because OpenSSL takes the first match of a subject as the issuer.
    """
    leaves = dict.fromkeys((*generation.leaves.values(), *generation.replaced_leaves))
    return bundle + chain.pem(
        leaf.certificate for leaf in leaves if leaf.subject == leaf.issuer and leaf.trusted_by(bundle)
    )


def _contexts(generation: Generation, node: str) -> Contexts:
    """Load one node's certificates for both sides of both ports.

    A placeholder stands in for a certificate that is not signed yet. Both sides trust placeholders, since this tests only
    the network. A running member does not, so the client's side presents the node's current certificate, if it has one.
    """
    clients = _trust_bundle(generation, generation.ca_bundle + generation.placeholder_trust)
    peers = _trust_bundle(generation, generation.peer_ca_bundle + generation.placeholder_trust)

    def server_side(bundle: bytes, kind: Kind) -> ssl.SSLContext:
        return _context(ssl.PROTOCOL_TLS_SERVER, bundle, generation.credential(node, kind))

    def client_side(bundle: bytes, kind: Kind) -> ssl.SSLContext:
        own = generation.credentials_in_use.get((node, kind)) or generation.credential(node, kind)
        return _context(ssl.PROTOCOL_TLS_CLIENT, bundle, own)

    return Contexts(
        serve={"client": server_side(clients, Kind.SERVER), "peer": server_side(peers, Kind.PEER)},
        dial={"client": client_side(clients, Kind.CLIENT), "peer": client_side(peers, Kind.PEER)},
    )


@functools.lru_cache(maxsize=256)
def _context(protocol: int, bundle: bytes, own: Credential, speaks: str = HTTP1) -> ssl.SSLContext:
    context = ssl.SSLContext(protocol)
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    context.verify_mode = ssl.CERT_REQUIRED
    # As in etcd, a chain may end at any trusted certificate.
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    context.load_verify_locations(cadata=bundle.decode())
    context.set_ecdh_curve(CURVE)
    context.set_alpn_protocols([speaks])
    _load_credential(context, own)
    return context


@functools.lru_cache(maxsize=256)
def unverified_context(
    own: Credential | None, protocol: str = HTTP1, newest: ssl.TLSVersion = ssl.TLSVersion.MAXIMUM_SUPPORTED
) -> ssl.SSLContext:
    """Return the context of a client that presents `own`, if any, and accepts any server, so that we can inspect it.

    Cached, because loading a key takes as long as a handshake, and a waiting run polls many times.
    """
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    context.maximum_version = newest
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    context.set_ciphers(_AS_WEAK_AS_GO)
    context.set_alpn_protocols([protocol])
    if own:
        _load_credential(context, own)
    return context


@functools.lru_cache(maxsize=256)
def pinned_context(server: bytes, own: Credential | None, speaks: str) -> ssl.SSLContext:
    """Return the context of a client that trusts only the certificates in `server`. Names and dates are not checked."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN | _NO_CHECK_TIME
    context.set_ciphers(_AS_WEAK_AS_GO)
    context.load_verify_locations(cadata=server.decode())
    context.set_alpn_protocols([speaks])
    if own:
        _load_credential(context, own)
    return context


def _load_credential(context: ssl.SSLContext, own: Credential) -> None:
    """Load a certificate and its key. The ssl module reads keys only from files.

    If the system allows, the file is in memory. Otherwise it is encrypted with a password that only this process
    knows. So even a killed run leaves no key behind.
    """
    if hasattr(os, "memfd_create") and presence.is_dir(Path("/proc/self/fd")):
        with os.fdopen(os.memfd_create("pair"), "wb") as stream:
            stream.write(own.certificate_pem + own.key_pem.reveal)
            stream.flush()
            context.load_cert_chain(f"/proc/self/fd/{stream.fileno()}", password=b"")  # never prompt for one
        return
    password = secrets.token_hex().encode()
    key = load_pem_private_key(own.key_pem.reveal, password=None)
    encrypted = key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, BestAvailableEncryption(password))
    with tempfile.TemporaryDirectory(prefix="etcdctl-remote-") as private:
        pair = Path(private, "pair.pem")
        pair.touch(0o600)
        pair.write_bytes(own.certificate_pem + encrypted)
        context.load_cert_chain(pair, password=password)


def answer(tunnel: Tunnel, context: ssl.SSLContext, timeout: float) -> None:
    """Act as the server of one connection: do the handshake, read the request, and answer it."""
    stream = Stream(tunnel, context, host=None, timeout=timeout)
    with suppress(OSError, EOFError):  # the client sees the same error and reports it
        stream.handshake()
        if stream.receive():
            stream.send(ANSWER)
