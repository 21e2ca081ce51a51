"""Write files that another user reads. A new file gets the owner, group and mode of the one that it replaces.

The folder may belong to another user, who can put a link or a file at any name at any moment. So the folder is
opened once, and everything is done through that descriptor. On the way to it, root follows no link that another
user could have created.
"""

import errno
import os
import secrets
import stat
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

from . import durable

_FOLDER = os.O_RDONLY | os.O_DIRECTORY
LIMIT = 1 << 20
"""The most bytes that are read from a file. Certificates and keys have a few thousand."""
_ACL = "system.posix_acl_access"
"""The attribute in which Linux keeps a file's ACL (`setfacl`)."""


@dataclass(frozen=True)
class ExistingFile:
    """The content and permissions of a file that may be replaced."""

    content: bytes
    owner: int
    group: int
    mode: int
    acl: bytes | None  # with an ACL, the group bits of the mode have another meaning

    @property
    def private(self) -> bool:
        """Whether only the current user and root can read it."""
        return self.owner == os.geteuid() and not self.mode & 0o077

    @property
    def can_be_kept(self) -> bool:
        """Whether the current user may create a file with the same owner and group."""
        is_own = self.owner == os.geteuid() and self.group in (os.getegid(), *os.getgroups())
        return is_own or os.geteuid() == 0


@contextmanager
def open_folder(folder: Path, *, make: bool = False) -> Iterator[int]:
    """Open a folder; OSError if it is missing. `make` creates it, private to its owner, and any missing parents."""
    create_mode = 0o700 if make else 0  # 0 means: do not create it
    descriptor = (
        _open_as_root(folder, create_mode) if os.geteuid() == 0 else _open_as_user(folder, create_mode)
    )
    try:
        yield descriptor
    finally:
        os.close(descriptor)


def _open_as_user(folder: Path, create_mode: int) -> int:
    if create_mode:
        folder.mkdir(create_mode, parents=True, exist_ok=True)
    return os.open(folder, _FOLDER)


def _open_as_root(folder: Path, create_mode: int) -> int:
    """Open the path one component at a time. Follow a link only where no user but root can have created it.

    A missing folder is created with `create_mode`, unless that is 0.
    """
    if folder == folder.parent:
        return os.open(folder, _FOLDER)
    parent = _open_as_root(folder.parent, 0o755 if create_mode else 0)
    try:
        status = os.fstat(parent)
        others_can_write = status.st_uid != 0 or status.st_mode & 0o022
        flags = _FOLDER | (os.O_NOFOLLOW if others_can_write else 0)
        try:
            return os.open(folder.name, flags, dir_fd=parent)
        except FileNotFoundError:
            if not create_mode:
                raise
            os.mkdir(folder.name, create_mode, dir_fd=parent)
            return os.open(folder.name, flags, dir_fd=parent)
        except NotADirectoryError as error:
            raise NotADirectoryError(
                errno.ENOTDIR, "not a folder, or is a link that is unsafe for root to follow", str(folder)
            ) from error
    finally:
        os.close(parent)


def read_existing(folder: int, name: str) -> ExistingFile | None:
    """Read a file in an opened folder; None if it is missing. OSError if it is a link or not a regular file."""
    try:
        descriptor = os.open(name, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK, dir_fd=folder)
    except FileNotFoundError:
        return None
    with os.fdopen(descriptor, "rb") as file:
        status = os.fstat(descriptor)
        if not stat.S_ISREG(status.st_mode):
            raise OSError(errno.EINVAL, "not a regular file", name)
        content = file.read(LIMIT)
        return ExistingFile(content, status.st_uid, status.st_gid, status.st_mode & 0o777, _acl(descriptor))


def replaceable(folder: Path, names: Iterable[str]) -> bool:
    """Whether the current user may replace these files and keep their owner and group."""
    try:
        with open_folder(folder) as descriptor:
            files = (read_existing(descriptor, name) for name in names)
            keeps_owners = all(file is None or file.can_be_kept for file in files)
    except OSError:
        return False
    return keeps_owners and os.access(folder, os.W_OK | os.X_OK)


def put(folder: int, files: Mapping[str, bytes], before: Mapping[str, ExistingFile]) -> None:
    """Write all files into the opened `folder` under temporary names, then rename them.

    A file that is in `before` keeps those permissions. A new one gets mode 0600 if it is a `.key`, and otherwise 0644.
    """
    final_names: dict[str, str] = {}
    try:
        for name, content in files.items():
            partial = f".{name}.{secrets.token_hex(4)}"
            final_names[partial] = name
            _write(folder, partial, content, before.get(name))
        for partial, name in final_names.items():
            os.replace(partial, name, src_dir_fd=folder, dst_dir_fd=folder)
        durable.sync(folder)
    except OSError:
        for partial in final_names:
            with suppress(OSError):
                os.unlink(partial, dir_fd=folder)
        raise


def _write(folder: int, name: str, content: bytes, replaced: ExistingFile | None) -> None:
    without_random_suffix, _, _ = name.rpartition(".")  # `name` is `.client.key.RANDOM`
    # A replacement stays private until it has the old permissions.
    private = replaced or without_random_suffix.endswith(".key")
    with durable.new_file(name, 0o600 if private else 0o644, folder) as file:
        if replaced:
            _copy_permissions(file.fileno(), replaced)
        file.write(content)


def _copy_permissions(descriptor: int, replaced: ExistingFile) -> None:
    """Give an empty file the permissions of `replaced`, without ever widening them on the way."""
    os.fchown(descriptor, replaced.owner, replaced.group)
    if replaced.acl is not None:
        os.setxattr(descriptor, _ACL, replaced.acl)  # this sets the mode too
        return
    if _acl(descriptor) is not None:  # inherited from the folder
        os.removexattr(descriptor, _ACL)
    os.fchmod(descriptor, replaced.mode)


def _acl(descriptor: int) -> bytes | None:
    if not hasattr(os, "getxattr"):  # macOS
        return None
    try:
        return os.getxattr(descriptor, _ACL)
    except OSError:
        return None
