"""The files of one host, and the file systems that hold them."""

from dataclasses import dataclass


@dataclass(frozen=True)
class PathState:
    """A path on a host. `sha256` and `text` are filled for regular files we asked about."""

    kind: str
    """`file`, `directory`, `link` or `other`."""
    mode: int = 0
    owner: str = ""
    group: str = ""
    sha256: str | None = None
    text: str | None = None
    """The content of files that hold no secret, for diffs."""
    target: str | None = None
    content: bytes | None = None
    """Filled only for the revocation lists in use."""
    foreign_entries: tuple[str, ...] = ()
    """For a directory: some of its entries that none of our tasks creates."""

    @property
    def has_deleted_owner(self) -> bool:
        """Whether its owner or group was deleted. A new user or group may then get that id, and so own the path."""
        return "UNKNOWN" in (self.owner, self.group)  # what `stat` prints for an id without a name

    def takes_files_of(self, user: str) -> bool:
        """Whether a user, with a group of the same name, can create files here. A link is assumed to allow it."""
        if self.owner == user:
            needed = 0o300  # write and enter
        elif self.group == user:
            needed = 0o030
        else:
            needed = 0o003
        may_create = self.has_deleted_owner or (self.mode & needed) == needed
        return self.kind == "link" or (self.kind == "directory" and may_create)

    def holds_files_for(self, user: str) -> bool:
        """Whether only root can change this directory, and a user with a group of the same name can enter it."""
        may_enter = self.mode & (0o010 if self.group == user else 0o001)  # x for the group, or for others
        others_may_write = self.mode & (0o002 if self.group == "root" else 0o022)  # root's group is trusted
        return self.owner == "root" and not others_may_write and bool(may_enter)


@dataclass(frozen=True)
class Marker:
    """The file outside the data directory that remembers which member this host became."""

    cluster: str
    cluster_id: int
    member_id: int
    name: str


@dataclass(frozen=True)
class Disk:
    """The file system that holds a member's data or log. `size` and `free` both count either bytes or inodes."""

    mount: str
    size: int
    free: int
    log_files: tuple[str, ...] = ()
    """The lines of `lib/log_files.sh`, if this disk has the log and is three quarters full."""

    @property
    def is_mostly_used(self) -> bool:
        return 4 * self.free <= self.size


@dataclass(frozen=True)
class Mount:
    """A file system that systemd should mount but has not mounted."""

    unit: str
    path: str
