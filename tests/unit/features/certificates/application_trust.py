"""Compare an application's certificate files with those of the members."""

from pathlib import Path

from etcdctl_remote.pki import chain
from etcdctl_remote.pki.profiles import Kind
from tests.simulation.deployment import Deployment

BOTH_WAYS = (True, True)
"""What `mutual_trust` returns if the application can connect."""


def mutual_trust(deployment: Deployment, folder: Path, name: str) -> tuple[bool, bool]:
    """Return whether an application trusts the members' certificate, and whether they trust the application's."""
    server = deployment.stored_certificates.leaf("n1", Kind.SERVER).certificate
    client = chain.load((folder / f"{name}.crt").read_bytes())[0]
    application_cas = chain.load((folder / "ca.crt").read_bytes())
    member_cas = chain.load(deployment.stored_certificates.ca_bundle)
    trusts_members = chain.upwards(server, application_cas)[-1] in application_cas
    is_trusted = chain.upwards(client, member_cas)[-1] in member_cas
    return trusts_members, is_trusted
