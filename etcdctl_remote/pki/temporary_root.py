"""A certificate with which a script logs in to a temporary etcd as its user root: see `scripts/lib/temporary_root.sh`."""

import base64
from datetime import UTC, datetime

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from .authority import new_key, requested_extensions, x509_name
from .profiles import Profile


def temporary_root() -> str:
    """Create a certificate and key for the user root, as one argument of a script: `CERTIFICATE,KEY`, each DER in base64.

    The certificate is valid whatever a host's clock says. No cluster trusts it.
    """
    key = new_key("ecdsa-p256")
    # The profile only supplies the extensions, so its `days` are not used.
    profile = Profile("root", dns=("localhost",), addresses=(), usages=("server", "client"), days=0)
    start = datetime(1970, 1, 1, tzinfo=UTC)
    end = datetime(9999, 1, 1, tzinfo=UTC)
    subject = x509_name("root")
    builder = x509.CertificateBuilder(subject, subject, key.public_key(), serial_number=1)
    builder = builder.not_valid_before(start).not_valid_after(end)
    for extension, critical in requested_extensions(profile, key.public_key()):
        builder = builder.add_extension(extension, critical)
    files = (
        builder.sign(key, hashes.SHA256()).public_bytes(Encoding.DER),
        key.private_bytes(Encoding.DER, PrivateFormat.PKCS8, NoEncryption()),
    )
    return ",".join(base64.b64encode(content).decode() for content in files)
