"""Make the members' certificates due for renewal."""

from dataclasses import replace
from datetime import timedelta

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.serialization import Encoding, load_pem_private_key

from etcdctl_remote.desired.inventory import reader
from etcdctl_remote.pki.renewal import with_signed_leaves
from etcdctl_remote.pki.store import Store

from . import drive


def age_certificates(lab):
    """Give the members and the store certificates that are 300 days old, because no clock here can be moved."""
    store = Store.beside(reader.load(lab.inventory))
    generation = store.load()
    aged = {
        (node, kind): _backdated(credential, generation.authorities.signer(kind), timedelta(days=300))
        for (node, kind), credential in generation.credentials.items()
    }
    store.save(replace(with_signed_leaves(generation, aged), unsaved_changes=("300 days have passed",)))
    drive.must(lab, "rotate-certs", "--within", "1d", "-y")  # installs them, and renews none


def _backdated(credential, authority, age):
    """Sign a certificate again with earlier dates. The program itself dates none before its CA."""
    leaf = x509.load_pem_x509_certificate(credential.certificate_pem)
    builder = x509.CertificateBuilder(
        issuer_name=leaf.issuer,
        subject_name=leaf.subject,
        public_key=leaf.public_key(),
        serial_number=x509.random_serial_number(),
        not_valid_before=leaf.not_valid_before_utc - age,
        not_valid_after=leaf.not_valid_after_utc - age,
        extensions=list(leaf.extensions),
    )
    signed = builder.sign(load_pem_private_key(authority.key.reveal, None), hashes.SHA256())
    return replace(credential, certificate_pem=signed.public_bytes(Encoding.PEM))
