"""Export a client certificate from the register, with the CAs that sign the members' certificates."""

from __future__ import annotations

from datetime import datetime

from ...desired.inventory.model import ClusterSpec
from ...errors import Refused, UsageError
from ...pki.clients import issued
from ...pki.clients.applications import KINDS, IssueOptions
from ...pki.clients.bundle import prepare_bundle
from ...pki.keyring import Keyring
from ...pki.store import Store
from .application_files import OPERATOR, deliver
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
    known = list(dict.fromkeys(one.name for one in register))
    if name != OPERATOR and name not in known:
        raise UsageError(
            f"no certificate was issued to {name!r}; known names: {', '.join(known) or 'none'}",
            "issue one with `certs.issue --name NAME --out FOLDER`",
        )
    clients = [one for one in issued.named(register, name) if "client" in one.leaf.usages]
    entry = next((one for one in reversed(clients) if one.accepted(generation, now)), None)
    from_old_ca = entry and not generation.authorities.client.signed(
        entry.leaf.certificate, entry.leaf.carried
    )
    if name == OPERATOR and (entry is None or from_old_ca):
        return issue(cluster, IssueOptions(OPERATOR, out=out), now, keys)
    if entry is None:
        raise Refused(
            f"{name} has no certificate that members accept: each one is expired, revoked, "
            "from a replaced CA, or not a client certificate",
            f"issue a new one with `{issued.named(register, name)[-1].reissue_command()}`",
        )
    destination = prepare_bundle(out, root, entry, with_key=entry.key_pem is not None)
    notes = [*deliver(Store.beside(cluster), destination, entry, generation.ca_bundle)]
    reissue = entry.reissue_command(str(destination.folder))
    if not entry.key_pem:
        notes.append("no key was written: only the certificate's owner has it")
    if from_old_ca:
        notes.append(
            f"the CA {entry.leaf.issuer!r} is being replaced: `{reissue}` issues a certificate from the new CA"
        )
    if KINDS[entry.kind].nameless and entry.leaf.subject:
        notes.append(
            f"this certificate has the common name {entry.leaf.subject!r}, "
            "so etcd's JSON gateway refuses it after `auth enable`; "
            f"`{reissue}` issues one without a common name"
        )
    return Issuance(entry, root / issued.FOLDER / entry.number, destination, tuple(notes))
