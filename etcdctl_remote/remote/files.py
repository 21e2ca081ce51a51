"""The only way that files get onto a host: written next to their destination, verified, then renamed.

Nothing is ever half written: a reader sees the old file or the new one, with its final
owner and mode. Contents travel on standard input only: small files as one tar, which is unpacked into temporary directories.
"""

import hashlib
import io
import posixpath
import secrets
import tarfile
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from pathlib import Path
from urllib.parse import quote

from .. import scripts
from ..desired.host.spec import DirSpec, FileSpec, LinkSpec
from ..errors import CommandFailed, Refused, UsageError, message_without_host
from ..values import untrusted
from ..values.quantities import join_first
from ..values.secret import Login
from .host import Command, Host

NO_SPACE = 28  # the scripts' exit code for a full disk (ENOSPC's number)
BAD_SUM = 65  # their exit code for a wrong checksum (EX_DATAERR)
UPLOAD_TIMEOUT = 3600.0
"""Seconds to upload a release archive over a slow link. A dead link is noticed long before."""
DOWNLOAD_TIMEOUT = 600.0
"""Seconds for a host to download an archive and keep it. The download itself may take half of that."""
USUAL_SIZE = 32 << 20
"""Bytes of a release archive whose size is not known yet."""

WRITE_ONLY = Command(scripts.load("files/write"))
"""The command that writes files, and does nothing more."""


def write(
    host: Host,
    files: Sequence[FileSpec] = (),
    dirs: Sequence[DirSpec] = (),
    links: Sequence[LinkSpec] = (),
    by: Command = WRITE_ONLY,
) -> None:
    """Make directories, write files, then switch links: each atomically, all in one round trip.

    Directories come first, and existing ones get their owner and mode too. Any missing parent
    directory is made with 0755. All files are verified before the first one takes its place.
    `by` is a command whose script includes `lib/write.sh`, and may do more in the same round trip.
    """
    command, payload = build_write_command(files, dirs, links, secrets.token_hex(6), by)
    try:
        host.run(command, payload)
    except CommandFailed as error:
        raise with_write_hint(error) from error


def build_write_command(
    files: Sequence[FileSpec],
    dirs: Sequence[DirSpec],
    links: Sequence[LinkSpec],
    nonce: str,
    by: Command = WRITE_ONLY,
) -> tuple[Command, bytes]:
    """Build the command that writes these files, and its input. `nonce` names the temporary directories."""
    destinations = [file.path for file in files] + [link.path for link in links]
    for path in destinations + [entry.path for entry in dirs]:
        require_absolute_path(path)
    parents = dict.fromkeys(posixpath.dirname(path) for path in destinations)
    temporary_dirs = {parent: posixpath.join(parent, f".etcdctl-remote.{nonce}") for parent in parents}
    payload = build_tar(files, links, temporary_dirs)
    args = [
        f"sum={content_sum(files)}",
        f"need={kib_with_margin(len(payload))}",
        *script_arguments(files, dirs, links, temporary_dirs),
    ]
    has_secret = any(file.secret for file in files)
    command = replace(by, args=(*by.args, *args), about=describe_write(files, dirs, links), secret=has_secret)
    return command, payload


def script_arguments(
    files: Sequence[FileSpec],
    dirs: Sequence[DirSpec],
    links: Sequence[LinkSpec],
    temporary_dirs: dict[str, str],
) -> Iterator[str]:
    """Yield the `NAME=VALUE` arguments of `scripts/lib/write.sh`. A directory takes three: path, mode and owner."""
    for entry in dirs:  # five digits: with fewer, chmod keeps a directory's setgid bit
        yield from (f"dir={entry.path}", f"dir={entry.mode:05o}", f"dir={entry.owner}:{entry.group}")
    yield from (f"aside={folder}" for folder in temporary_dirs.values())  # the directories to unpack into
    owners = [owner for owner in dict.fromkeys(map(owner_of, files)) if owner != "root:root"]
    yield from (f"owner={owner}" for owner in owners)
    for file in files:
        yield from (f"file={temporary_path(file.path, temporary_dirs)}", f"path={file.path}")
        if owner_of(file) in owners:  # such as `etcd:etcd=PATH`; the tar gives all files to root
            yield f"{owner_of(file)}={temporary_path(file.path, temporary_dirs)}"
    for link in links:
        yield f"link={temporary_path(link.path, temporary_dirs)}"
        if link.path.endswith("/current"):  # the link that selects a set of certificates
            yield f"generations={posixpath.dirname(link.path)}"


def require_absolute_path(path: str) -> None:
    """Refuse a path that is relative, ends in a slash or holds a NUL. All other characters are quoted."""
    if not path.startswith("/") or path.endswith("/") or "\0" in path:
        raise UsageError(f"not an absolute file path: {path!r}")


def temporary_path(path: str, temporary_dirs: dict[str, str]) -> str:
    """Return a file's temporary path: the same name in a directory that only root can enter, on the same file system."""
    parent, name = posixpath.split(path)
    return posixpath.join(temporary_dirs[parent], name)


def build_tar(files: Sequence[FileSpec], links: Sequence[LinkSpec], temporary_dirs: dict[str, str]) -> bytes:
    """A tar of everything under its temporary name, with its final mode and root as its owner."""
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w", format=tarfile.GNU_FORMAT) as tar:
        for file in files:
            member = tarfile.TarInfo(temporary_path(file.path, temporary_dirs).lstrip("/"))
            member.size = len(file.data)
            member.mode = file.mode
            tar.addfile(member, io.BytesIO(file.data))
        for link in links:
            member = tarfile.TarInfo(temporary_path(link.path, temporary_dirs).lstrip("/"))
            member.type = tarfile.SYMTYPE
            member.linkname = link.target
            member.mode = 0o777
            tar.addfile(member)
    return buffer.getvalue()


def owner_of(file: FileSpec) -> str:
    return f"{file.owner}:{file.group}"


def content_sum(files: Sequence[FileSpec]) -> str:
    """One digest over all contents in order. tar records each size, so the digest verifies every file."""
    digest = hashlib.sha256()
    for file in files:
        digest.update(file.data)
    return digest.hexdigest()


def kib_with_margin(size: int) -> str:
    return str(size // 1024 + 64)


def describe_write(files: Sequence[FileSpec], dirs: Sequence[DirSpec], links: Sequence[LinkSpec]) -> str:
    entries: tuple[FileSpec | LinkSpec | DirSpec, ...] = (*files, *links, *dirs)
    paths = [entry.path for entry in entries]
    return f"write {join_first(paths, 3) or 'nothing'}"


def upload(
    host: Host,
    local: Path,
    remote: str,
    sha256: str,
    *,
    sent: Callable[[int], None] | None = None,
) -> None:
    """Stream a big file to `remote`, owned by root, with mode 0644. An old file stays until the checksum is verified.

    Memory stays flat whatever the size. `sent` gets the number of bytes after each piece. The file
    is not synced: an archive is unpacked and removed at once, and sent again after a power cut.
    """
    require_absolute_path(remote)
    part = f"{remote}.part-{secrets.token_hex(6)}"
    args = (remote, part, sha256, kib_with_margin(local.stat().st_size))
    command = Command(
        scripts.load("files/upload"), args, about=f"send {local.name} to {remote}", timeout=UPLOAD_TIMEOUT
    )
    try:
        with local.open("rb") as stream:
            host.run(command, stream, sent=sent)
    except CommandFailed as error:
        raise with_write_hint(error) from error


def download(host: Host, url: str, login: Login | None, remote: str, sha256: str) -> str:
    """Have the host fetch a file itself, and keep it like `upload`. Return why it could not; "" if it has the file."""
    require_absolute_path(remote)
    args = (remote, f"{remote}.part-{secrets.token_hex(6)}", sha256, kib_with_margin(USUAL_SIZE))
    command = Command(
        scripts.load("files/download"),
        args,
        about=f"download {url}",
        timeout=DOWNLOAD_TIMEOUT,
        secret=login is not None,
    )
    scheme, _, rest = quote(url, safe="%/:@[]?&=+~,;").partition("://")
    userinfo = f"{quote(login.user, safe='')}:{quote(login.password.reveal, safe='')}@" if login else ""
    try:
        host.run(command, f"{scheme}://{userinfo}{rest}\n".encode())  # no process list shows the input
    except CommandFailed as error:
        if error.exit_status != BAD_SUM:  # any failed download ends in a wrong checksum
            raise with_write_hint(error) from error
        # A line with a URL may show the login, or the token of a redirect.
        messages = [line for line in error.stderr.splitlines() if line.strip() and "://" not in line]
        return untrusted.line(messages[0]) if messages else "no message"
    except Refused as refusal:  # sudo would log the password; any other refusal recurs at the upload
        return message_without_host(host.name, refusal)
    return ""


def with_write_hint(error: CommandFailed) -> CommandFailed:
    """Add what to do about the failures that have a code of their own."""
    hints = {
        NO_SPACE: "free some space on that file system, then run the task again",
        BAD_SUM: "run the task again; if it happens again, check the network and the disk for faults",
    }
    return error.with_hint(hints.get(error.exit_status, error.hint))
