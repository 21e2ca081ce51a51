"""Write an application's files, and say which user needs access and what must be restarted."""

from collections.abc import Iterator, Mapping

from ...local.shared_files import ExistingFile
from ...pki.clients.applications import KINDS, stem
from ...pki.clients.delivery import record
from ...pki.clients.issued import Issued
from ...pki.store import Store
from ...plan.step import Note
from .bundle import CA, Bundle

OPERATOR = "operator"
"""The default name for `certs.export`: the person who runs it."""


def deliver(store: Store, destination: Bundle, entry: Issued, ca_bundle: bytes) -> tuple[str | Note, ...]:
    """Write the certificate, its key and the CAs into a folder, and record that in the store; return notes."""
    file_stem = stem(entry.name, entry.kind)
    key_file = {f"{file_stem}.key": entry.key_pem.reveal} if entry.key_pem else {}
    replaced = destination.write({**key_file, f"{file_stem}.crt": entry.certificate_pem, CA: ca_bundle})
    record(store, entry, destination.folder, ca_bundle)
    notes = []
    if CA in replaced and replaced[CA].content != ca_bundle:
        notes.append(
            f"the CAs in {destination.folder / CA} have changed: "
            "restart programs that read this file only at startup "
            "(such as kube-apiserver), one host at a time"
        )
    return (*notes, *_key_access_notes(destination, replaced, entry))


def _key_access_notes(
    destination: Bundle, replaced: Mapping[str, ExistingFile], entry: Issued
) -> Iterator[str | Note]:
    """Say what to do if only the operator can read the new key, but the application runs as another user."""
    key = f"{stem(entry.name, entry.kind)}.key"
    user = KINDS[entry.kind].user
    if not entry.key_pem or entry.name == OPERATOR or user == "root":
        return
    if key in replaced and not replaced[key].private:
        return  # the new key has the permissions of the replaced one, so others can read it already
    reader = f"the user {user}" if user else "the application's user"
    yield Note.fact(
        f"only you can read {destination.folder / key}. Copy the files to each host where {entry.name} runs, into a folder "
        f"that belongs to {reader}"
    )
