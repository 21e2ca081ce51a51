"""Write what an application gets, and say who has to read it, and who has to read it again."""

from __future__ import annotations

import os
import shlex
from collections.abc import Iterator, Mapping
from pathlib import Path

from ...pki.applications import KINDS
from ...pki.bundle import CA, Bundle
from ...pki.issued import Issued
from ...pki.placing import Present

OPERATOR = "operator"
"""Who is given out where nobody is named: whoever runs this."""


def handed_over(given: Bundle, one: Issued) -> tuple[str, ...]:
    """Write the files; what is to be known of them."""
    before = given.write()
    return (*_read_again(given, before), *_unreadable(given, before, one))


def _read_again(given: Bundle, before: Mapping[str, Present]) -> Iterator[str]:
    """Tell of new CAs: many a program loads them once."""
    if CA in before and before[CA].content != given.files[CA]:
        yield (
            f"{given.folder / CA} holds other CAs than before: restart what reads it only at its start, as kube-apiserver "
            "does, one host after the other"
        )


def _unreadable(given: Bundle, before: Mapping[str, Present], one: Issued) -> Iterator[str]:
    """Tell of a key that nobody but its writer can read: the application runs as somebody else."""
    key, user = next((name for name in given.files if name.endswith(".key")), ""), KINDS[one.kind].user
    if not key or one.name == OPERATOR or user == "root" or (key in before and not before[key].private):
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
