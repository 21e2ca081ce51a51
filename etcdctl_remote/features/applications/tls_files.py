"""An application's CA, certificate and key, and whether it can load them."""

from collections.abc import Iterator
from dataclasses import dataclass

from ...observed.certificates.pem_files import CertificateFile, parse_bundle
from ...observed.certificates.verification import Bundle
from ...observed.connectivity.evidence import SYSTEM_CAS
from ...observed.connectivity.setup import Url
from ...values.finding import Finding
from .files import ApplicationFile, ApplicationFiles, printable_path
from .settings import EtcdSettings, Setting, client_fault


@dataclass(frozen=True)
class ClientTlsFiles:
    """An application's TLS files. `trusted` (its CAs) and `chain` (its certificate) are empty if unset or unparsable."""

    fault: Finding | None
    """Why the application cannot load its TLS files; None if it can."""
    trusted: Bundle
    has_more_cas: bool
    """Whether it may trust CAs that we have not read."""
    chain: Bundle
    key_was_compared: bool  # whether we could check that the key fits the certificate
    is_always_loaded: bool  # whether it loads these files even for http

    def fault_at(self, url: Url) -> Finding | None:
        return self.fault if url.has_tls or self.is_always_loaded else None


def read_tls_files(files: ApplicationFiles, settings: EtcdSettings) -> ClientTlsFiles:
    ca = settings.ca.value
    certificate = settings.certificate.value
    environment = files.program.environment
    system_paths = () if ca else (environment.get("SSL_CERT_FILE", ""), *SYSTEM_CAS)
    states = files.look(ca, certificate, settings.key.value)
    contents = files.certificates(ca, certificate, *system_paths)
    key = states[settings.key.value]
    faults = (
        *(
            files.access_fault(settings.application, setting, states[setting.value])
            for setting in (settings.ca, settings.certificate, settings.key)
            if setting.value
        ),
        *_content_faults(settings, contents[ca], contents[certificate], key),
    )
    system_cas = [leaf for path in system_paths for leaf in parse_bundle(contents[path].pem)]
    return ClientTlsFiles(
        fault=next(filter(None, faults), None),
        trusted=contents[ca].leaves or system_cas,
        has_more_cas=not ca and "SSL_CERT_DIR" in environment,
        chain=contents[certificate].leaves,
        key_was_compared=key.public_key is not None,
        is_always_loaded=settings.always_loads_files,
    )


def _content_faults(
    settings: EtcdSettings, ca: CertificateFile, certificate: CertificateFile, key: ApplicationFile
) -> Iterator[Finding]:
    def fault(setting: Setting, problem: str, fix: str) -> Finding:
        sentence = f"{settings.application} cannot use {printable_path(setting.value)}: {problem}"
        return client_fault("client-file", sentence, fix, setting)

    if settings.ca.value and not ca.pem:
        yield fault(settings.ca, "it holds no certificate in PEM format", "name the file with etcd's CA")
    if not settings.certificate.value:
        return
    if not certificate.pem:
        yield fault(
            settings.certificate, "it holds no certificate in PEM format", "name the client's certificate"
        )
    if not key.has_key:
        yield fault(
            settings.key, "it holds no private key in PEM format", "name the key of the client's certificate"
        )
    if key.is_encrypted:
        yield fault(settings.key, "the key is encrypted", "store it without a passphrase")
    leaves = certificate.dated  # includes certificates that we can parse only in part
    if key.public_key and leaves and key.public_key != leaves[0].certificate.public_key():
        problem = (
            f"it is not the key of {printable_path(settings.certificate.value)} ({settings.certificate.name})"
        )
        yield fault(settings.key, problem, "name a certificate and a key that belong together")
