"""Issue a certificate for an application: a program that uses the cluster.

The client CA signs it, here or externally, so no host is contacted. Every certificate is kept in the store's
register, with its key if that was created here. So its holder is known when a CA is replaced or the certificate
has to be revoked. Dangers, and what is done about them:

- After `auth enable`, etcd uses a client's common name as its user name: a note warns about `root`.
- A request can ask for anything: only its key is used (see `pki.incoming_csr`).
- An unrelated file is overwritten: refused, before anything is signed.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from pathlib import Path

from ...desired.inventory.encoding import whole
from ...desired.inventory.model import ClusterSpec
from ...errors import Refused, UsageError
from ...pki import rotation
from ...pki.authority import Authority, Credential
from ...pki.clients import incoming_csr, issued
from ...pki.clients.applications import Application, IssueOptions, application
from ...pki.clients.bundle import Bundle, bundle
from ...pki.clients.issued import Issued
from ...pki.generation import Generation, State
from ...pki.inspect import read_leaf
from ...pki.keyring import Keyring
from ...pki.outgoing_csr import Request, describe_subject
from ...pki.renewal import refuse_other_nodes, refuse_other_signer
from ...pki.store import Store
from ..rollout import lost_certificates
from .application_files import deliver


@dataclass(frozen=True)
class Issuance:
    """The certificate that was issued or exported, and notes for the operator."""

    certificate: Issued
    kept: Path
    """Where the store has it."""
    bundle: Bundle | None
    """None: no file was asked for."""
    notes: tuple[str, ...] = ()
    auth: bool | None = None
    """Whether etcd's auth is on; None if no member was asked, or none responded."""


def issue(cluster: ClusterSpec, asked: IssueOptions, now: datetime, keys: Keyring | None = None) -> Issuance:
    """Check everything, have it signed, enter it in the register, and write the files that were asked for."""
    wanted = application(cluster, asked)
    out = asked.out
    csr = asked.csr
    key = incoming_csr.requested_key(_read(csr), csr, wanted.profile.usages) if csr else None
    held = load_existing(cluster, keys)
    store = Store.beside(cluster, keys)
    refuse_other_signer(held, cluster)
    signer = held.authorities.client
    if key and signer.outside:
        _refuse_elsewhere(wanted, signer, csr)
    given = bundle(out, store.root, wanted, with_key=key is None) if out else None
    signed = signer.certify(wanted.profile, key, now) if key else _signed(store, cluster, wanted, signer, now)
    one = _entry(wanted, held, signed)
    number = store.append(issued.entry_files(one))
    if one.credential:
        store.tidy(cluster, [one.credential])
    said = deliver(store, given, one, held.ca_bundle) if given else ()
    kept = store.root / issued.FOLDER / number
    return Issuance(replace(one, number=number), kept, given, (*_notes(wanted, one, held, now), *said))


def _signed(
    store: Store, cluster: ClusterSpec, wanted: Application, signer: Authority, now: datetime
) -> Credential:
    """Sign with the CA's key, decrypted if necessary, or have the external CA sign."""
    if not signer.outside:
        return signer.issue(wanted.profile, now)
    request = Request(wanted.name, "application", wanted.profile, signer)
    store.tidy(cluster, [one.credential for one in issued.issued(store.root) if one.credential])
    return store.requested(cluster, [request], now)[request.label]


def _refuse_elsewhere(wanted: Application, signer: Authority, csr: str) -> None:
    """Refuse `--csr` with an external CA: the request would then decide the certificate's content."""
    raise Refused(
        f"{csr} cannot be signed here: {signer.common_name!r} is an external CA (`pki.external`); "
        "nothing was changed",
        "send the request directly to that CA, "
        f"and ask for {describe_subject(wanted.profile.common_name)} and the usages "
        f"{', '.join(f'{usage}Auth' for usage in wanted.profile.usages)}; members accept what that CA signs. "
        "Or leave out --csr to create the key here and have that CA sign a new request",
    )


def load_existing(cluster: ClusterSpec, keys: Keyring | None = None) -> Generation:
    """Read the certificate store; never create a CA as a side effect."""
    held = lost_certificates.required(cluster, Store.beside(cluster, keys).load())
    refuse_other_nodes(held, cluster, "if the addresses of the hosts have changed, run `readdress` first")
    return held


def _entry(wanted: Application, held: Generation, made: Credential | bytes) -> Issued:
    pem, key = (made, None) if isinstance(made, bytes) else (made.certificate_pem, made.key_pem)
    leaf = read_leaf(pem, key)
    return Issued("", wanted.name, wanted.kind, held.authorities.place, pem, key, leaf, wanted.days)


def _notes(wanted: Application, one: Issued, held: Generation, now: datetime) -> tuple[str, ...]:
    said = []
    signer = held.authorities.client
    if held.rotation and held.rotation.state is State.TRUST_BOTH and "client" in rotation.under_way(held):
        said.append(
            f"this certificate is from the CA {signer.common_name!r}, which is being replaced. "
            "Members will refuse it once `rotate-certs --ca` reaches its last state, "
            "so issue it again after state 2"
        )
    if wanted.profile.common_name == "root":
        said.append(
            "after `auth enable`, etcd uses the common name as the user name, "
            "so this key gives root access to etcd"
        )
    asked = now + timedelta(days=wanted.profile.days)
    if one.leaf.not_after >= signer.not_after and asked > signer.not_after:
        said.append(f"valid only until {one.leaf.not_after:%Y-%m-%d}, when its CA expires")
    elif signer.outside and one.leaf.not_after < asked - timedelta(days=1):
        said.append(f"{one.leaf.issuer!r} made it valid only until {one.leaf.not_after:%Y-%m-%d}")
    return tuple(said)


def _read(path: str) -> bytes:
    """Read a signing request; UsageError if the file is unreadable."""
    try:
        return whole(Path(path).expanduser(), incoming_csr.LIMIT)
    except OSError as error:
        raise UsageError(
            f"--csr {path}: {error.strerror}", "give a file with a certificate signing request"
        ) from error
