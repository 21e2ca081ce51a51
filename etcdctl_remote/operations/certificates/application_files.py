"""Write what an application gets, and say who has to read it, and who has to read it again."""

from __future__ import annotations

import os
import shlex
from collections.abc import Iterator, Mapping
from pathlib import Path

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
    told = f"{given.folder / key} can be read by you alone, and {one.name} has to read it, " + (
        f"usually as the user {user}" if user else "as the USER it runs as"
    )
    shut = next((place for place in given.folder.parents if not _open(place)), None)
    if shut:
        yield (
            f"{told}: copy the files to each host where it runs, into a folder that is open to that user ({shut} is not), "
            "and name that one there"
        )
        return
    if os.geteuid():
        yield (
            f"{told}: copy the files to each host where it runs, into a folder of that user's, and name that one there; "
            f"{given.folder} stays yours, for newer ones are written to it"
        )
        return
    places = [*([] if _open(given.folder) else [given.folder]), given.folder / key]
    words = ["chown", user or "USER", *map(str, places)]
    yield (
        f"{told}: `{shlex.join(words)}`, here or on each host where it runs, with the files in the same folder there; "
        "a new key keeps the owner, group and mode of the one in its place"
    )


def _open(folder: Path) -> bool:
    """Whether others than its owner get into a folder."""
    return bool(folder.stat().st_mode & 0o011)
