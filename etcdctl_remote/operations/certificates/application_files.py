"""Write an application's files, and say which user needs access and what must be restarted."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from ...local.safe_write import ExistingFile
from ...pki.clients.applications import KINDS, stem
from ...pki.clients.bundle import CA, Bundle
from ...pki.clients.delivery import record
from ...pki.clients.issued import Issued
from ...pki.store import Store
from ...plan.step import Fact

OPERATOR = "operator"
"""The default name for `certs.export`: the person who runs it."""


def deliver(store: Store, given: Bundle, one: Issued, ca_bundle: bytes) -> tuple[str, ...]:
    """Write the files and record that in the store; return notes for the operator."""
    name = stem(one.name, one.kind)
    key = {f"{name}.key": one.key_pem.reveal} if one.key_pem else {}
    before = given.write({**key, f"{name}.crt": one.certificate_pem, CA: ca_bundle})
    record(store, one, given.folder, ca_bundle)
    notes = []
    if CA in before and before[CA].content != ca_bundle:
        notes.append(
            f"the CAs in {given.folder / CA} have changed: "
            "restart programs that read this file only at startup "
            "(such as kube-apiserver), one host at a time"
        )
    return (*notes, *_unreadable(given, before, one))


def _unreadable(given: Bundle, before: Mapping[str, ExistingFile], one: Issued) -> Iterator[str]:
    """Say what to do with a key that only its writer can read: the application runs as another user."""
    key = f"{stem(one.name, one.kind)}.key"
    user = KINDS[one.kind].user
    if (
        not one.key_pem
        or one.name == OPERATOR
        or user == "root"
        or (key in before and not before[key].private)
    ):
        return
    reader = f"the user {user}" if user else "the application's user"
    yield Fact(
        f"only you can read {given.folder / key}. Copy the files to each host where {one.name} runs, into a folder "
        f"that belongs to {reader}"
    )
