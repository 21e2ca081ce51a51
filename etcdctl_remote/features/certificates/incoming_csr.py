"""Signing requests (CSR) from applications, whose private keys stay with their owners.

Only a request's public key is used, once its signature proves that the sender has the private key. Its names, usages
and all else are never copied into the certificate. Requests to an external CA are in `outgoing_csr`.
"""

from cryptography import x509
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa

from ...desired.inventory.encoding import as_ascii
from ...errors import UsageError
from ...pki.authority import PublicKey
from ...pki.inspect import key_type
from ...pki.profiles import Usage

LIMIT = 1 << 16
"""The size limit of a request, in bytes. Even one with the largest RSA key has only a few thousand."""
_SMALLEST_RSA = 2048
_LARGEST_RSA = 8192  # Go's crypto/tls verifies no larger one
_CURVES = ("secp256r1", "secp384r1")
_SUPPORTED_KEYS = "RSA with 2048 to 8192 bits, ECDSA P-256 or P-384, or (for clients only) Ed25519"


def requested_key(content: bytes, source: str, usages: tuple[Usage, ...]) -> PublicKey:
    """Return the public key of a request, PEM or DER; UsageError if it must not be signed."""
    request = _parse(content, source)
    try:
        request.public_key()  # raises for a type that the library does not know
        proven = request.is_signature_valid
    except (InvalidSignature, UnsupportedAlgorithm, ValueError, TypeError) as error:
        raise UsageError(
            f"{source}: the type of its key or signature is not supported",
            f"create a new request with one of these keys: {_SUPPORTED_KEYS}",
        ) from error
    if not proven:
        raise UsageError(
            f"{source}: its signature does not match its key, so the request was changed or damaged",
            "ask its owner for a new request",
        )
    return _require_supported_key(request, source, usages)


def _parse(content: bytes, source: str) -> x509.CertificateSigningRequest:
    content = as_ascii(content)
    read = x509.load_pem_x509_csr if b"-----BEGIN" in content else x509.load_der_x509_csr
    try:
        return read(content)
    except ValueError as error:
        raise UsageError(
            f"{source} is not a certificate signing request (PKCS#10, PEM or DER)",
            "create one: openssl req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes "
            "-keyout app.key -subj /CN=app -out app.csr",
        ) from error


def _require_supported_key(
    request: x509.CertificateSigningRequest, source: str, usages: tuple[Usage, ...]
) -> PublicKey:
    """Refuse weak keys, and keys that one side of a handshake may not support.

    Go, and so etcd, accepts an Ed25519 client, but many clients refuse an Ed25519 server.
    """
    key = request.public_key()
    if isinstance(key, rsa.RSAPublicKey) and _SMALLEST_RSA <= key.key_size <= _LARGEST_RSA:
        return key
    if isinstance(key, ec.EllipticCurvePublicKey) and key.curve.name in _CURVES:
        return key
    if isinstance(key, ed25519.Ed25519PublicKey) and "server" not in usages:
        return key
    raise UsageError(
        f"{source}: its key is {key_type(request)}, which is not supported here",
        f"create a new request with one of these keys: {_SUPPORTED_KEYS}",
    )
