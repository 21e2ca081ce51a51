"""Search nodes and this computer for leaked private keys, and check file permissions."""

import base64
import functools
import io
import re
import shutil
import stat
import tarfile
import tempfile
import zlib
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from itertools import chain
from pathlib import Path

import pyrage
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa
from cryptography.hazmat.primitives.serialization import load_pem_private_key

from etcdctl_remote.errors import Failed
from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Lab, LabNode, each

FOLDERS = ("/tmp", "/var/tmp", "/run", "/dev/shm", "/root", "/home", "/var/log")
"""The folders that are searched on a node besides etcd's own, for files of up to 1 MiB. The last three take 15 ms."""
CONFIG = "/etc/etcd"
STORED_VALUE = "a-value-that-only-etcd-may-have"
_STORED = re.compile(rb'"peerURLs":\["http|' + STORED_VALUE.encode())
"""Matches that value of a test, and the record of a member, which every database has."""
SUDO_LOG = "/var/log/sudo-io/"
ANY_PRIVATE_KEY = re.compile(rb"-----BEGIN [A-Z ]*PRIVATE KEY-----")
"""Matches any private key in PEM, also one that is not ours."""
WINDOW = 16
"""This many consecutive characters of a secret's base64 count as a leak."""
STRIDE = 4
"""A text is searched for such a window at every fourth character."""
_BASE64 = re.compile(rb"[A-Za-z0-9+/]{%d,}" % WINDOW)
_PASSWORD = re.compile(rb"\bp[0-9a-f]{40}\b")
_CERTIFICATE_SET = "pki/[0-9a-f]{16}"
_TEMPORARY_FOLDER = r"(\.etcdctl-remote\.[0-9a-f]{12}/)?"
_OWN_KEY = re.compile(rf"{_CERTIFICATE_SET}/{_TEMPORARY_FOLDER}(server|peer|etcdctl|token|login)\.key")
_EXPECTED_RIGHTS = {
    re.compile(rf"|pki|{_CERTIFICATE_SET}"): "d 750",
    re.compile(r"member|pki/current"): "l 777",
    re.compile(
        rf"identity|before-restore|backup\.sh|{_CERTIFICATE_SET}/((server|peer|etcdctl|(peer-)?ca)\.crt|(peer-)?ca\.crl)"
    ): "f 644",
    re.compile(r"etcdctl\.env"): "f 640",
    _OWN_KEY: "f 640",
}
"""The paths that may exist in etcd's directory, relative to it."""

# $1 is etcd's directory, and the other arguments are the folders to search for leftover files. Prints three lines of
# base64: a listing of $1, a tar of all files, and the systemd journal. A last line marks the end.
SCAN = r"""
find "$1" -printf '%p|%y %m %u:%g\0' 2>/dev/null | base64 -w0; echo
find "$@" -xdev \( -path /run/log -o -path /run/udev -o -path /var/log/journal \) -prune \
  -o -type f -size -1025k -print0 2>/dev/null | tar -cf - --null -T - 2>/dev/null | base64 -w0; echo
journalctl -q --no-pager -o cat 2>/dev/null | base64 -w0; echo
echo end
"""
STOP = "systemctl stop --no-block etcd.service || :\n"
SCAN_ERRORS = (Failed, ValueError, tarfile.TarError)
"""The errors that a scan raises if the node goes down meanwhile."""


# -- what is secret ------------------------------------------------------------------------

_OPENERS: list[pyrage.x25519.Identity | str] = []


def register_opener(opener: pyrage.x25519.Identity | str) -> None:
    """Register the identity or passphrase that decrypts a test's sealed keys. Call it before any are created."""
    _OPENERS.insert(0, opener)


@functools.lru_cache(maxsize=256)
def unseal(sealed: bytes) -> bytes:
    """Decrypt a sealed key, or fail: the search for leaks could not recognise a key that it cannot read."""
    for opener in _OPENERS:
        with suppress(pyrage.DecryptError):
            if isinstance(opener, str):
                return bytes(pyrage.passphrase.decrypt(sealed, opener))
            return bytes(pyrage.decrypt(sealed, [opener]))
    raise AssertionError("no test has told what opens a sealed key: see secrets.register_opener")


@functools.lru_cache(maxsize=4096)
def _secrets(pem: bytes) -> tuple[bytes, ...]:
    """Return the secret numbers of a private key, or their first bytes; empty if the key cannot be read."""
    if passwords := _PASSWORD.findall(pem):
        return tuple(passwords)
    with suppress(ValueError, TypeError):
        key = load_pem_private_key(pem, None)
        if isinstance(key, ec.EllipticCurvePrivateKey):
            return (key.private_numbers().private_value.to_bytes((key.key_size + 7) // 8),)
        if isinstance(key, rsa.RSAPrivateKey):
            numbers = key.private_numbers()
            return tuple(
                number.to_bytes((number.bit_length() + 7) // 8)[:48]
                for number in (numbers.d, numbers.p, numbers.q)
            )
        if isinstance(key, ed25519.Ed25519PrivateKey):
            return (key.private_bytes_raw(),)
    return ()


def _windows(secret: bytes) -> Iterator[bytes]:
    """Yield every run of `WINDOW` characters in a secret's base64, for each of the three alignments."""
    for padding in range(3):
        # The characters at both ends also depend on the bytes around the secret, so they are left out.
        start = 4 if padding else 0
        text = base64.b64encode(bytes(padding) + secret).rstrip(b"=")[start:-1]
        yield from (text[at : at + WINDOW] for at in range(len(text) - WINDOW + 1))


@dataclass(frozen=True)
class Keys:
    """Private keys to search for, in any form: PEM, DER, or base64 with any line breaks."""

    secrets: frozenset[bytes]
    windows: frozenset[bytes]
    signing: frozenset[bytes] = frozenset()
    """The secrets of the CAs' keys, which no node may have."""

    @classmethod
    def below(cls, *folders: Path) -> Keys:
        """Load every `*.key` and every sealed `*.key.age` below these folders."""
        paths = {path for folder in folders for path in folder.rglob("*.key") if path.is_file()}
        secrets_by_path = {path: _secrets(path.read_bytes()) for path in paths}
        sealed = {path for folder in folders for path in folder.rglob("*.key.age")}
        secrets_by_path |= {path: _secrets(unseal(path.read_bytes())) for path in sealed}
        secrets = frozenset(chain.from_iterable(secrets_by_path.values()))
        # A CA's key is in ca/, or one folder deeper.
        ca_paths = [path for path in secrets_by_path if "ca" in path.parts[-3:-1]]
        signing = frozenset(chain.from_iterable(secrets_by_path[path] for path in ca_paths))
        return cls.of(secrets, signing)

    @classmethod
    def of(cls, secrets: frozenset[bytes], signing: frozenset[bytes]) -> Keys:
        return cls(secrets, frozenset(window for secret in secrets for window in _windows(secret)), signing)

    def __or__(self, other: Keys) -> Keys:
        both = self.windows | other.windows
        return Keys(self.secrets | other.secrets, both, self.signing | other.signing)

    def shown_in(self, text: bytes) -> bool:
        """Whether a text contains one of these keys, or any private key in PEM."""
        return ANY_PRIVATE_KEY.search(text) is not None or self.known_key_in(text)

    def known_key_in(self, text: bytes) -> bool:
        """Whether a text contains one of these keys."""
        if any(secret in text for secret in self.secrets):
            return True
        runs = (match[0] for match in _BASE64.finditer(text))
        return any(run[at : at + WINDOW] in self.windows for run in runs for at in range(0, len(run), STRIDE))


# -- a node --------------------------------------------------------------------------------


@dataclass(frozen=True)
class NodeScan:
    """The files and journal of a node that are searched for keys, and the permissions below etcd's directory."""

    modes: dict[str, str]
    """Path → type, mode and owner."""
    files: dict[str, bytes]
    journal: bytes

    @classmethod
    def read(cls, listing: str) -> NodeScan:
        """Parse the output of `SCAN`. Raises one of `SCAN_ERRORS` if it is incomplete."""
        *lines, end = listing.splitlines() or [""]
        modes, packed, journal = (base64.b64decode(line, validate=True) for line in lines)
        if end != "end" or not packed.endswith(bytes(1024)):  # a tar ends with two blocks of zeros
            raise ValueError("the answer is cut off")
        listed = dict(line.rsplit("|", 1) for line in modes.decode(errors="replace").split("\0")[:-1])
        files = {}
        with tarfile.open(fileobj=io.BytesIO(packed)) as tar:
            for entry in tar:
                if entry.isfile() and (content := tar.extractfile(entry)):
                    files[f"/{entry.name}"] = content.read()
        return cls(listed, files, journal)


def scan_node(node: LabNode, then: str = "") -> NodeScan:
    """Scan a node with a single command."""
    return NodeScan.read(execute(node, SCAN + then, CONFIG, *FOLDERS))


def complaints(scan: NodeScan, keys: Keys) -> Iterator[str]:
    """Yield each leaked key and each wrong permission on a node."""
    root = next(iter(scan.modes), CONFIG)
    signing = Keys.of(keys.signing, keys.signing)
    for path, content in scan.files.items():
        if _OWN_KEY.fullmatch(path.removeprefix(f"{root}/")):
            if signing.known_key_in(content):
                yield f"{path} has the key of a CA"
        elif _leaks_key(Path(path), content, keys):
            yield f"{path} has a private key"
    if keys.shown_in(sudo_log(scan)):
        yield "sudo's log has a private key"
    if keys.shown_in(scan.journal):
        yield "the systemd journal has a private key"
    yield from wrong_rights(scan.modes)


def sudo_log(scan: NodeScan) -> bytes:
    """Return the input and output that sudo has recorded. Our scripts send files as base64, so that is decoded too."""
    logs = [content for path, content in scan.files.items() if path.startswith(SUDO_LOG)]
    text = b"\n".join(map(_inflate, logs))
    decoded = (base64.b64decode(run[: len(run) // 4 * 4]) for run in _BASE64.findall(text))
    return b"\n".join((text, *decoded))


def _inflate(content: bytes) -> bytes:
    """Unpack a file if it is in gzip's format, also one that is still being written."""
    return zlib.decompressobj(wbits=31).decompress(content) if content.startswith(b"\x1f\x8b") else content


def _leaks_key(path: Path, content: bytes, keys: Keys) -> bool:
    """Whether a file contains a private key. In `.ssh`, only our own keys count, because login keys belong there."""
    return keys.known_key_in(content) if path.parent.name == ".ssh" else keys.shown_in(content)


def wrong_rights(modes: dict[str, str]) -> Iterator[str]:
    """Yield each path below etcd's directory that is unexpected, or has the wrong mode or owner."""
    root = next(iter(modes), "")
    if f"{root}/pki" not in modes:
        return  # another tool's directory, or emptied: it has no key of ours
    sets = {
        path: rights
        for path, rights in modes.items()
        if re.fullmatch(f"{re.escape(root)}/{_CERTIFICATE_SET}", path)
    }
    # If a member ran as root before, its previous set of certificates still belongs to root.
    former = tuple(
        path for path, rights in sets.items() if rights.endswith(":root") and modes[root] in sets.values()
    )
    for path, rights in modes.items():
        group = "root" if path.startswith(former) else modes[root].rpartition(":")[2]
        expected = expected_rights(Path(path).relative_to(root), rights, group)
        if Path(path).name == "token.key":
            expected = f"f 400 {group}:{group}"
        if _is_root_only(Path(path), rights, modes):
            expected = "f 600 root:root"
        if rights != expected:
            yield f"{path} is {rights!r}, wanted {expected!r}"


def _is_root_only(path: Path, rights: str, modes: dict[str, str]) -> bool:
    """Whether a file is meant for root alone: `login.key` always, and `etcdctl.key` optionally beside a `token.key`.

    Tests with auth assert the mode of `etcdctl.key` themselves.
    """
    auth = str(path.with_name("token.key")) in modes
    return path.name == "login.key" or (path.name == "etcdctl.key" and auth and rights.startswith("f 600"))


def expected_rights(path: Path, rights: str, group: str) -> str:
    """Return the expected type, mode and owner of a path. Only root may enter a run's temporary folder."""
    if path.name.startswith(".etcdctl-remote."):
        return "d 700 root:root"
    if any(parent.name.startswith(".etcdctl-remote.") for parent in path.parents):
        return rights
    name = "" if path == Path() else str(path)
    expected = next((rights for pattern, rights in _EXPECTED_RIGHTS.items() if pattern.fullmatch(name)), None)
    if expected is None:
        return "nothing"
    return f"{expected} root:{group if expected in ('d 750', 'f 640') else 'root'}"


# -- the laptop ----------------------------------------------------------------------------


def scratch(inventory: Path) -> Path:
    """Return the parent of the temporary folders of all runs with this inventory."""
    return inventory.parent.with_name(f"{inventory.parent.name}.tmp")


def temporary(inventory: Path) -> Path:
    """Make a temporary folder for one run."""
    scratch(inventory).mkdir(exist_ok=True)
    return Path(tempfile.mkdtemp(dir=scratch(inventory)))


def files_with(keys: Keys, folder: Path) -> list[Path]:
    """List the files below a folder that contain a private key."""
    files = (path for path in folder.rglob("*") if path.is_file())
    return [path for path in files if keys.shown_in(path.read_bytes())]


def stores(lab: Lab) -> Path:
    return lab.inventory.parent / "certs"


def laptop_complaints(lab: Lab, keys: Keys) -> Iterator[str]:
    """Yield each fault on this computer: a key in a temporary folder, or a store that others can read."""
    for path in files_with(keys, scratch(lab.inventory)):
        yield f"{path} has a private key"
    yield from open_to_others(stores(lab))
    for path in plain_copies(lab):
        yield f"{path} has a stored value in plain text, although the inventory has `backup.encrypt`"


def plain_copies(lab: Lab) -> list[Path]:
    """List the files with a value from etcd, if backups must be encrypted. Backups from before that setting are exempt."""
    if not (lab.inventory.is_file() and re.search(rb"\bencrypt\W*(age1|ssh-)", lab.inventory.read_bytes())):
        return []
    files = (path for folder in (lab.inventory.parent, scratch(lab.inventory)) for path in folder.rglob("*"))
    others = (path for path in files if path.is_file() and not Path(f"{path}.json").exists())
    return [path for path in others if _STORED.search(path.read_bytes())]


def open_to_others(folder: Path) -> list[str]:
    """List the paths that are not private to the folder's owner. Certificates that an external CA returned are exempt."""
    paths = [path for path in (folder, *folder.rglob("*")) if path.exists() and not path.is_symlink()]
    ours = [path for path in paths if (path.parent.name, path.suffix) != ("requests", ".crt")]
    return [
        f"{path} {stat.filemode(path.stat().st_mode)} {path.owner()}"
        for path in ours
        if path.stat().st_mode & 0o7777 != (0o700 if path.is_dir() else 0o600)
        or path.owner() != folder.owner()
    ]


# -- after each test -----------------------------------------------------------------------


def scan_and_stop(labs: Sequence[Lab]) -> None:
    """Search labs for leaks after a test, and stop etcd on them, because the idle clusters would use up a core."""
    places = [(lab, node) for lab in labs for node in lab.hosts]
    keys = {lab.name: Keys.below(stores(lab)) for lab in labs}
    scans = each([node for _, node in places], scan_and_stop_node)
    problems = [
        f"{node.container}: {problem}"
        for (lab, node), scan in zip(places, scans, strict=True)
        if scan
        for problem in complaints(scan, keys[lab.name])
    ]
    problems += [problem for lab in labs for problem in laptop_complaints(lab, keys[lab.name])]
    assert not problems, "\n".join(problems)
    for lab in labs:
        shutil.rmtree(scratch(lab.inventory), ignore_errors=True)


def scan_and_stop_node(node: LabNode) -> NodeScan | None:
    """Scan a node and stop its etcd. Return None if a test has switched the node off."""
    if node.handle().status != "running":
        return None
    try:
        return scan_node(node, STOP)
    except SCAN_ERRORS:
        if node.handle().status == "running":
            raise
        return None
