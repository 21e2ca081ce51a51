"""Export a client certificate from the register, with the CAs that sign the members' certificates."""

from __future__ import annotations

from datetime import datetime

from ...desired.inventory.model import ClusterSpec
from ...errors import Refused, UsageError
from ...pki.clients import issued
from ...pki.clients.applications import KINDS, IssueOptions
from ...pki.clients.bundle import bundle
from ...pki.keyring import Keyring
from ...pki.store import Store
from .application_files import OPERATOR, deliver
from .issue import Issuance, issue, load_existing


def export(cluster: ClusterSpec, asked: IssueOptions, now: datetime, keys: Keyring | None = None) -> Issuance:
    """Write the newest certificate of `asked.name` that members accept, into `asked.out`."""
    name = asked.name or OPERATOR
    out = asked.out
    if not out:
        raise UsageError("--out is missing: give the folder for the files", "for example --out ./client")
    held = load_existing(cluster, keys)
    root = Store.beside(cluster).root
    register = issued.issued(root)
    known = list(dict.fromkeys(one.name for one in register))
    if name != OPERATOR and name not in known:
        raise UsageError(
            f"no certificate was issued to {name!r}; known names: {', '.join(known) or 'none'}",
            "issue one with `certs.issue --name NAME --out FOLDER`",
        )
    clients = [one for one in issued.named(register, name) if "client" in one.leaf.usages]
    found = next((one for one in reversed(clients) if one.accepted(held, now)), None)
    old = found and not held.authorities.client.signed(found.leaf.certificate, found.leaf.carried)
    if name == OPERATOR and (found is None or old):
        return issue(cluster, IssueOptions(OPERATOR, out=out), now, keys)
    if found is None:
        raise Refused(
            f"{name} has no certificate that members accept: each one is expired, revoked, "
            "from a replaced CA, or not a client certificate",
            f"issue a new one with `{issued.named(register, name)[-1].reissue_command()}`",
        )
    given = bundle(out, root, found, with_key=found.key_pem is not None)
    notes = [*deliver(Store.beside(cluster), given, found, held.ca_bundle)]
    again = found.reissue_command(str(given.folder))
    notes += [] if found.key_pem else ["no key was written: only the certificate's owner has it"]
    if old:
        notes.append(
            f"the CA {found.leaf.issuer!r} is being replaced: `{again}` issues a certificate from the new CA"
        )
    if KINDS[found.kind].nameless and found.leaf.subject:
        notes.append(
            f"this certificate has the common name {found.leaf.subject!r}, "
            "so etcd's JSON gateway refuses it after `auth enable`; "
            f"`{again}` issues one without a common name"
        )
    return Issuance(found, root / issued.FOLDER / found.number, given, tuple(notes))
