"""The certificate with which we are root in a temporary etcd: see `scripts/lib/temporary_root.sh`."""

from __future__ import annotations

import base64
from datetime import UTC, datetime

from cryptography import x509
from cryptography.hazmat.primitives import hashes

from . import chain
from .authority import key_pem, named, new_key, requested_extensions
from .profiles import Profile


def temporary_root() -> str:
    """Create it, as one argument of a script. It is valid whatever a host's clock says; no cluster trusts it."""
    key = new_key("ecdsa-p256")
    profile = Profile("root", ("localhost",), (), ("server", "client"), 0)
    start = datetime(1970, 1, 1, tzinfo=UTC)
    end = datetime(9999, 1, 1, tzinfo=UTC)
    builder = x509.CertificateBuilder(named("root"), named("root"), key.public_key(), 1, start, end)
    for extension, critical in requested_extensions(profile, key.public_key()):
        builder = builder.add_extension(extension, critical)
    files = chain.pem([builder.sign(key, hashes.SHA256())]), key_pem(key).reveal
    return ",".join(base64.b64encode(content).decode() for content in files)
