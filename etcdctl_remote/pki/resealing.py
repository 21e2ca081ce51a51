"""Change how the CA keys and the clients' passwords are stored: encrypted ("sealed") or unencrypted.

The certificates do not change, so the set of CAs stays the same. The old key file is removed only after the
new one is complete, synced and test-decrypted. If the run is killed in between, both files exist and the next
run continues.
"""

from pathlib import Path

from ..errors import Failed
from ..local import disk, presence
from ..values.secret import Secret
from . import reading
from .clients import passwords
from .keyring import by_passphrase
from .store import Store, moved_aside

PROTECTION = {
    "none": "unencrypted",
    "passphrase": "encrypted with a passphrase",
    "age": "encrypted for age recipients",
}


def protection_warnings(store: Store) -> tuple[str, ...]:
    """Warn about CA keys that are not protected as the inventory says, with the command that fixes it."""
    desired = store.keys.spec.protect
    by_protection: dict[str, list[str]] = {}
    try:
        paths = wrongly_protected(store)
    except OSError as error:
        return (f"{error.filename or store.root} cannot be read: {error.strerror}",)
    for path in paths:
        protection = " and ".join(PROTECTION[kind] for kind in sorted(_protections(path)))
        by_protection.setdefault(protection, []).append(str(path.relative_to(store.root)))
    action = "decrypt it permanently" if desired == "none" else "encrypt it that way"
    warnings = tuple(
        f"the key of {', '.join(names)} is stored {protection}, "
        f"but the inventory says `pki.ca_key.protect: {desired}`; "
        f"run `certs.init` to {action}"
        for protection, names in by_protection.items()
    )
    return warnings or plain_copy_warnings(store)


def plain_copies(store: Store) -> tuple[Path, ...]:
    """Return the unencrypted CA keys and passwords of stores that were moved aside, if the inventory wants encryption."""
    if store.keys.spec.protect == "none":
        return ()
    patterns = ("ca/*/*ca.key", passwords.FILE)
    roots = moved_aside(store.root)
    paths = (path for root in roots for pattern in patterns for path in presence.matching(root, pattern))
    return tuple(sorted(paths))


def plain_copy_warnings(store: Store) -> tuple[str, ...]:
    """Warn of each store that was moved aside with unencrypted CA keys or passwords."""
    try:
        copies = plain_copies(store)
    except OSError as error:
        return (f"{error.filename} may have unencrypted CA keys, and cannot be read: {error.strerror}",)
    folders = {path.relative_to(store.root.parent).parts[0] for path in copies}
    return tuple(
        f"certs/{folder} has unencrypted CA keys or passwords: run `certs.init` to encrypt them"
        for folder in sorted(folders)
    )


def wrongly_protected(store: Store) -> tuple[Path, ...]:
    """List what is not protected as the inventory says: a CA's key by the path of its `.crt`, and the passwords' file."""
    folders = [store.root / "ca" / name for name in reading.list_numbered(store.root / "ca")]
    paths = [path for folder in folders for path in presence.matching(folder, "*ca.crt")]
    paths.append(store.root / passwords.FILE)
    return tuple(path for path in paths if _protections(path) - {store.keys.spec.protect})


def _protections(path: Path) -> set[str]:
    """Return the `PROTECTION` of each file of a key. An external or lost key has no file; a killed run may leave two."""
    plain = path.with_suffix(".key")
    sealed = path.with_suffix(f".{reading.SEALED}")
    protections = {"none"} if presence.exists(plain) else set()
    if presence.exists(sealed):
        protections.add("passphrase" if by_passphrase(sealed.read_bytes()) else "age")
    return protections


def reseal(store: Store, paths: tuple[Path, ...]) -> None:
    """Store each key as the inventory says, and encrypt the `plain_copies`; Failed if writing fails."""
    hint = "no key was lost; fix the disk problem, then run the task again"
    with disk.explain_write_errors("the CA key", store.root, hint), disk.hold_lock(store.root / ".lock"):
        for path in paths:
            _reseal_key(store, path)
        for path in plain_copies(store):
            _encrypt(store, path, Secret(path.read_bytes()))


def _reseal_key(store: Store, path: Path) -> None:
    """Store one secret as the inventory says. `path` is a CA's certificate, or the file of the passwords."""
    plain = path.with_suffix(".key")
    sealed = path.with_suffix(f".{reading.SEALED}")
    key = passwords.content(store) if path.name == passwords.FILE else None
    key = key or reading.read_authority(path, store.keys.open).decrypted_key
    if store.keys.spec.protect == "none":
        disk.put(plain, key.reveal)
        disk.delete_key(sealed)
    else:
        _encrypt(store, plain, key)


def _encrypt(store: Store, plain: Path, key: Secret) -> None:
    """Write the encrypted key next to `plain`, and remove `plain` once the new file is known to decrypt."""
    sealed = plain.with_suffix(f".{reading.SEALED}")
    content = store.seal(key)
    disk.put(sealed, content)
    if sealed.read_bytes() != content:
        raise Failed(f"{sealed} differs from what was written, so {plain.name} was kept", "check the disk")
    store.keys.prove(content, key, str(sealed))
    disk.delete_key(plain)
