"""Issue a certificate for an application: a program that uses the cluster.

The client CA signs it, here or externally, so no host is contacted. Every certificate is kept in the store's
register, with its key if that was created here. So its holder is known when a CA is replaced or the certificate
has to be revoked. Dangers, and what is done about them:

- After `auth enable`, etcd uses a client's common name as its user name: a note warns about `root`.
- A signing request (`--csr`) can ask for anything: only its key is used (see `pki.clients.incoming_csr`).
- An unrelated file is overwritten: refused, before anything is signed.
"""

from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from pathlib import Path

from ...desired.inventory.encoding import MAX_FILE_BYTES, read_bounded
from ...desired.inventory.model import ClusterSpec
from ...engine.rollout import lost_certificates
from ...errors import Refused, UsageError
from ...pki import rotation
from ...pki.authority import Authority, Credential
from ...pki.clients import issued
from ...pki.clients.applications import Application, IssueOptions, parse_application
from ...pki.clients.issued import Issued
from ...pki.csr import new_credential
from ...pki.generation import Generation, State
from ...pki.inspect import read_leaf
from ...pki.keyring import Keyring
from ...pki.outgoing_csr import Request, describe_subject
from ...pki.renewal import refuse_other_nodes, refuse_other_signer
from ...pki.store import Store
from ...plan.step import Note
from . import incoming_csr
from .application_files import deliver
from .bundle import Bundle, prepare_bundle


@dataclass(frozen=True)
class Issuance:
    """The certificate that was issued or exported, and notes for the operator."""

    certificate: Issued
    store_entry: Path
    """The folder of its entry in the store."""
    bundle: Bundle | None
    """The files that were written; None without `--out`."""
    notes: tuple[str | Note, ...] = ()
    auth: bool | None = None
    """Whether etcd's auth is on; None if no member was asked, or none responded."""


def issue(
    cluster: ClusterSpec, options: IssueOptions, now: datetime, keys: Keyring | None = None
) -> Issuance:
    """Check the options, have a certificate signed, enter it in the register, and write the requested files."""
    app = parse_application(cluster, options)
    out = options.out
    csr = options.csr
    csr_key = None
    if csr:
        content = read_flag_file(
            "--csr", csr, "give a file with a certificate signing request", incoming_csr.LIMIT
        )
        csr_key = incoming_csr.requested_key(content, csr, app.profile.usages)
    generation = load_existing(cluster, keys)
    store = Store.beside(cluster, keys)
    refuse_other_signer(generation, cluster)
    signer = generation.authorities.client
    if csr_key and signer.is_external:
        _refuse_csr_for_external_ca(app, signer, csr)
    destination = prepare_bundle(out, store.root, app, with_key=csr_key is None) if out else None
    signed = signer.certify(app.profile, csr_key, now) if csr_key else _sign(store, cluster, app, signer, now)
    entry = _entry(app, generation, signed)
    number = store.append(issued.entry_files(entry))
    if entry.credential:
        store.tidy(cluster, [entry.credential])  # remove the request that an external CA has answered
    file_notes = deliver(store, destination, entry, generation.ca_bundle) if destination else ()
    in_store = store.root / issued.FOLDER / number
    notes = (*_notes(app, entry, generation, now), *file_notes)
    return Issuance(replace(entry, number=number), in_store, destination, notes)


def _sign(
    store: Store, cluster: ClusterSpec, app: Application, signer: Authority, now: datetime
) -> Credential:
    """Sign with the CA's key, decrypted if necessary, or have the external CA sign."""
    if not signer.is_external:
        return new_credential(signer, app.profile, now)
    request = Request(app.name, "application", app.profile, signer)
    store.tidy(cluster, [entry.credential for entry in issued.read_register(store.root) if entry.credential])
    return store.request_signatures(cluster, [request], now)[request.label]


def _refuse_csr_for_external_ca(app: Application, signer: Authority, csr: str) -> None:
    """Refuse `--csr` with an external CA: the request would then decide the certificate's content."""
    raise Refused.unchanged(
        f"{csr} cannot be signed here: {signer.common_name!r} is an external CA (`pki.external`)",
        "send the request directly to that CA, "
        f"and ask for {describe_subject(app.profile.common_name)} and the usages "
        f"{', '.join(f'{usage}Auth' for usage in app.profile.usages)}; members accept what that CA signs. "
        "Or leave out --csr to create the key here and have that CA sign a new request",
    )


def load_existing(cluster: ClusterSpec, keys: Keyring | None = None) -> Generation:
    """Read the certificate store; never create a CA as a side effect."""
    generation = lost_certificates.require_generation(cluster, Store.beside(cluster, keys).load())
    refuse_other_nodes(
        generation, cluster, "if the addresses of the hosts have changed, run `readdress` first"
    )
    return generation


def _entry(app: Application, generation: Generation, signed: Credential | bytes) -> Issued:
    """Make the entry for the register. With `--csr` we have no key, so `signed` is only the certificate's PEM."""
    pem = signed if isinstance(signed, bytes) else signed.certificate_pem
    key = None if isinstance(signed, bytes) else signed.key_pem
    return Issued(
        number="",  # the store assigns it
        name=app.name,
        kind=app.kind,
        authority=generation.authorities.directory,
        certificate_pem=pem,
        key_pem=key,
        leaf=read_leaf(pem, key),
        days=app.days,
    )


def _notes(app: Application, entry: Issued, generation: Generation, now: datetime) -> tuple[str, ...]:
    notes = []
    signer = generation.authorities.client
    in_first_state = generation.rotation is not None and generation.rotation.state is State.TRUST_BOTH
    if in_first_state and "client" in rotation.ports_being_replaced(generation):
        notes.append(
            f"this certificate is from the CA {signer.common_name!r}, which is being replaced. "
            "Members will refuse it once `rotate-certs --ca` reaches its last state, "
            "so issue it again after state 2"
        )
    if app.profile.common_name == "root":
        notes.append(
            "after `auth enable`, etcd uses the common name as the user name, "
            "so this key gives root access to etcd"
        )
    requested_end = now + timedelta(days=app.profile.days)
    if entry.leaf.not_after >= signer.not_after and requested_end > signer.not_after:
        notes.append(f"valid only until {entry.leaf.not_after:%Y-%m-%d}, when its CA expires")
    elif signer.is_external and entry.leaf.not_after < requested_end - timedelta(days=1):
        notes.append(f"{entry.leaf.issuer!r} made it valid only until {entry.leaf.not_after:%Y-%m-%d}")
    return tuple(notes)


def read_flag_file(flag: str, path: str, hint: str, most: int = MAX_FILE_BYTES) -> bytes:
    try:
        return read_bounded(Path(path).expanduser(), most)
    except OSError as error:
        raise UsageError(f"{flag} {path}: {error.strerror}", hint) from error
