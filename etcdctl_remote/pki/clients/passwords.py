"""The etcd users and passwords of the clients: one file in the certificate store, encrypted if the CA keys are."""

import json
from collections.abc import Mapping

from ...errors import UsageError
from ...local import disk
from ...values.secret import Login, Secret
from .. import reading
from ..authority import RESTORE
from ..store import Store

FILE = "passwords.key"
SEALED = f"passwords.{reading.SEALED}"  # the file's name when it is encrypted


def content(store: Store) -> Secret | None:
    """Read the file, decrypted; None if there is none. A killed `certs.init` may leave both forms; the plain one wins."""
    if plain := reading.read_private_key(store.root / FILE, store.root):
        return plain
    sealed = reading.read_private_key(store.root / SEALED, store.root)
    return store.keys.open(sealed.reveal, str(store.root / SEALED)) if sealed else None


def read(store: Store) -> dict[str, Login]:
    """Return the login of each client that has one; UsageError if the file is damaged."""
    text = content(store)
    try:
        entries = json.loads(text.reveal) if text else {}
        return {
            name: Login(str(entry["user"]), Secret(entry["password"].encode()))
            for name, entry in entries.items()
        }
    except ValueError, LookupError, TypeError, AttributeError:  # the error's text could contain a password
        raise UsageError(f"the passwords in {store.root} are damaged", RESTORE) from None


def write(store: Store, logins: Mapping[str, Login]) -> None:
    """Replace the file, durably."""
    entries = {
        name: {"user": login.user, "password": login.password.reveal.decode()}
        for name, login in logins.items()
    }
    text = Secret(json.dumps(entries, indent=1).encode() + b"\n")
    is_plain = store.keys.spec.protect == "none"
    written = text.reveal if is_plain else store.seal(text)
    hint = "fix the disk problem, then run the task again: it does what is left"
    with disk.explain_write_errors("the passwords", store.root, hint), disk.hold_lock(store.root / ".lock"):
        disk.put(store.root / (FILE if is_plain else SEALED), written)
        disk.delete_key(store.root / (SEALED if is_plain else FILE))
