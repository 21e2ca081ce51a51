"""Write what an application gets, and say who has to read it, and who has to read it again."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from ...pki.applications import KINDS, stem
from ...pki.bundle import CA, Bundle
from ...pki.delivery import record
from ...pki.issued import Issued
from ...pki.safe_write import ExistingFile
from ...pki.store import Store

OPERATOR = "operator"
"""Who is given out where nobody is named: whoever runs this."""


def deliver(store: Store, given: Bundle, one: Issued, ca_bundle: bytes) -> tuple[str, ...]:
    """Write the files and record that in the store; return what the operator should know of them."""
    name = stem(one.name, one.kind)
    key = {f"{name}.key": one.key_pem.reveal} if one.key_pem else {}
    before = given.write({**key, f"{name}.crt": one.certificate_pem, CA: ca_bundle})
    record(store, one, given.folder, ca_bundle)
    notes = []
    if CA in before and before[CA].content != ca_bundle:
        notes.append(
            f"{given.folder / CA} holds other CAs than before: restart what reads it only at its start, as kube-apiserver "
            "does, one host after the other"
        )
    return (*notes, *_unreadable(given, before, one))


def _unreadable(given: Bundle, before: Mapping[str, ExistingFile], one: Issued) -> Iterator[str]:
    """Tell of a key that nobody but its writer can read: the application runs as somebody else."""
    key, user = f"{stem(one.name, one.kind)}.key", KINDS[one.kind].user
    if (
        not one.key_pem
        or one.name == OPERATOR
        or user == "root"
        or (key in before and not before[key].private)
    ):
        return
    reader = f"the user {user}" if user else "the user it runs as"
    yield (
        f"{given.folder / key} can be read by you alone, and {one.name} has to read it: copy the files to each host "
        f"where it runs, into a folder of {reader}, and name that folder in its settings. A new key keeps the owner, "
        "group and mode of the one in its place"
    )
