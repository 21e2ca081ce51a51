"""Give out a client certificate of the register, with the CAs that members' certificates are signed by."""

from __future__ import annotations

from datetime import datetime

from ...desired.inventory.model import ClusterSpec
from ...errors import Refused, UsageError
from ...pki import issued
from ...pki.applications import KINDS, IssueOptions
from ...pki.bundle import bundle
from ...pki.keyring import Keyring
from ...pki.store import Store
from .application_files import OPERATOR, deliver
from .issue import Issuance, issue, load_existing


def export(cluster: ClusterSpec, asked: IssueOptions, now: datetime, keys: Keyring | None = None) -> Issuance:
    """Write the newest certificate of `asked.name` that members accept, into `asked.out`."""
    name, out = asked.name or OPERATOR, asked.out
    if not out:
        raise UsageError("--out is missing: the folder for the files", "for example --out ./client")
    held, root = load_existing(cluster, keys), Store.beside(cluster).root
    register = issued.issued(root)
    known = list(dict.fromkeys(one.name for one in register))
    if name != OPERATOR and name not in known:
        raise UsageError(
            f"no certificate was issued to {name!r}; there are: {', '.join(known) or 'none'}",
            "`certs.issue --name` makes one",
        )
    clients = [one for one in issued.named(register, name) if "client" in one.leaf.usages]
    found = next((one for one in reversed(clients) if one.accepted(held, now)), None)
    old = found and not held.authorities.client.signed(found.leaf.certificate, found.leaf.carried)
    if name == OPERATOR and (found is None or old):
        return issue(cluster, IssueOptions(OPERATOR, out=out), now, keys)
    if found is None:
        raise Refused(
            f"no member accepts what was issued to {name}: expired, revoked, of a former CA, or for no client",
            f"`{issued.named(register, name)[-1].reissue_command()}` makes a new one",
        )
    given = bundle(out, root, found, with_key=found.key_pem is not None)
    notes = [*deliver(Store.beside(cluster), given, found, held.ca_bundle)]
    anew = found.reissue_command(str(given.folder))
    notes += [] if found.key_pem else ["its key is with its owner, and was not written"]
    if old:
        notes.append(f"{found.leaf.issuer!r} is being replaced: `{anew}` makes one of its successor")
    if KINDS[found.kind].nameless and found.leaf.subject:
        notes.append(
            f"it has the common name {found.leaf.subject!r}: once `auth enable` was given, etcd's JSON gateway refuses "
            f"that; `{anew}` makes one without"
        )
    return Issuance(found, root / issued.FOLDER / found.number, given, tuple(notes))
