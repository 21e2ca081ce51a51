"""Private keys: create, write and read them."""

from __future__ import annotations

from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa

from ..desired.inventory.model import KeyType
from ..values.secret import Secret

PrivateKey = ec.EllipticCurvePrivateKey | rsa.RSAPrivateKey
PublicKey = ec.EllipticCurvePublicKey | rsa.RSAPublicKey | ed25519.Ed25519PublicKey


def new_key(kind: KeyType) -> PrivateKey:
    if kind == "ecdsa-p256":
        return ec.generate_private_key(ec.SECP256R1())
    if kind == "ecdsa-p384":
        return ec.generate_private_key(ec.SECP384R1())
    return rsa.generate_private_key(65537, int(kind.removeprefix("rsa-")))


def key_pem(key: PrivateKey) -> Secret:
    """Write a key as PKCS#8 PEM, which etcd and everything else reads."""
    encoding = serialization.Encoding.PEM
    layout = serialization.PrivateFormat.PKCS8
    return Secret(key.private_bytes(encoding, layout, serialization.NoEncryption()))


def load_key(pem: Secret) -> PrivateKey:
    """Read an unencrypted PEM key (PKCS#8, PKCS#1, SEC1); ValueError or TypeError if it is not one.

    OpenSSL's primality checks on RSA keys are skipped because they cost tens of milliseconds. A swapped
    or truncated file is detected when the key is checked against its certificate.
    """
    key = serialization.load_pem_private_key(pem.reveal, None, unsafe_skip_rsa_key_validation=True)
    if not isinstance(key, ec.EllipticCurvePrivateKey | rsa.RSAPrivateKey):
        raise ValueError(f"neither an ECDSA nor an RSA key: {type(key).__name__}")
    return key


def digest_for(signer: PrivateKey) -> hashes.SHA256 | hashes.SHA384:
    return hashes.SHA384() if signer.key_size == 384 else hashes.SHA256()  # a P-384 key
