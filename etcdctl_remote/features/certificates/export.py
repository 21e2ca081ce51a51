"""Write the files of a client certificate again, with the current CAs. The store's *register* has all that were issued."""

from collections.abc import Iterator, Sequence
from datetime import datetime
from pathlib import Path

from ...desired.inventory.model import ClusterSpec
from ...errors import Refused, UsageError
from ...pki.clients import issued
from ...pki.clients.applications import KINDS, IssueOptions
from ...pki.clients.issued import Issued
from ...pki.keyring import Keyring
from ...pki.store import Store
from .application_files import OPERATOR, deliver
from .bundle import prepare_bundle
from .issue import Issuance, issue, load_existing


def export(
    cluster: ClusterSpec, options: IssueOptions, now: datetime, keys: Keyring | None = None
) -> Issuance:
    """Write the newest certificate of `options.name` that members accept, into `options.out`."""
    name = options.name or OPERATOR
    out = options.out
    if not out:
        raise UsageError("--out is missing: give the folder for the files", "for example --out ./client")
    generation = load_existing(cluster, keys)
    root = Store.beside(cluster).root
    register = issued.read_register(root)
    _refuse_unknown_name(register, name)
    for_clients = [entry for entry in issued.issued_under(register, name) if "client" in entry.leaf.usages]
    entry = next((entry for entry in reversed(for_clients) if entry.accepted(generation, now)), None)
    signer = generation.authorities.client
    leaf = entry.leaf if entry else None
    from_old_ca = leaf is not None and not signer.has_signed(leaf.certificate, leaf.intermediates)
    if name == OPERATOR and (entry is None or from_old_ca):  # only the operator gets a new one here
        return issue(cluster, IssueOptions(OPERATOR, out=out), now, keys)
    if entry is None:
        raise Refused(
            f"{name} has no certificate that members accept: each one is expired, revoked, "
            "from a replaced CA, or not a client certificate",
            f"issue a new one with `{issued.issued_under(register, name)[-1].reissue_command()}`",
        )
    destination = prepare_bundle(out, root, entry, with_key=entry.key_pem is not None)
    file_notes = deliver(Store.beside(cluster), destination, entry, generation.ca_bundle)
    notes = (*file_notes, *_certificate_notes(entry, destination.folder, from_old_ca=from_old_ca))
    return Issuance(entry, root / issued.FOLDER / entry.number, destination, notes)


def _refuse_unknown_name(register: Sequence[Issued], name: str) -> None:
    """Refuse a name that is not in the register. The operator's certificate is issued when it is first exported."""
    names = list(dict.fromkeys(entry.name for entry in register))
    if name != OPERATOR and name not in names:
        raise UsageError(
            f"no certificate was issued to {name!r}; known names: {', '.join(names) or 'none'}",
            "issue one with `certs.issue --name NAME --out FOLDER`",
        )


def _certificate_notes(entry: Issued, folder: Path, *, from_old_ca: bool) -> Iterator[str]:
    """Say what limits the use of an exported certificate, and which command issues a better one."""
    reissue = entry.reissue_command(str(folder))
    if not entry.key_pem:
        yield "no key was written: only the certificate's owner has it"
    if from_old_ca:
        yield f"the CA {entry.leaf.issuer!r} is being replaced: `{reissue}` issues a certificate from the new CA"
    if KINDS[entry.kind].omits_common_name and entry.leaf.subject:
        yield (
            f"this certificate has the common name {entry.leaf.subject!r}, "
            "so etcd's JSON gateway refuses it after `auth enable`; "
            f"`{reissue}` issues one without a common name"
        )
