"""What one host should look like: directories, files, links, and a *digest* that shows whether etcd needs a restart."""

import hashlib
from dataclasses import dataclass
from functools import cached_property

from ...values.secret import Secret


@dataclass(frozen=True)
class Platform:
    """The observed facts of a host that affect its unit. Hosts of one cluster may differ."""

    arch: str = "amd64"
    systemd: int = 0  # its version; 0 if unknown
    dropins_hash: str = ""
    """A hash over the operator's own drop-ins. If it changes, the member needs a restart."""
    build: str = ""
    """The version of the distribution's package that the programs come from. If it changes, the member needs a restart."""
    selinux: bool = False


@dataclass(frozen=True)
class FileSpec:
    """A file with its whole content. `content` is a `Secret` for key material."""

    path: str
    content: bytes | Secret
    mode: int = 0o644
    owner: str = "root"
    group: str = "root"

    @property
    def secret(self) -> bool:
        """Whether the content must never be shown in a diff, a log or an error."""
        return isinstance(self.content, Secret)

    @property
    def data(self) -> bytes:
        return self.content.reveal if isinstance(self.content, Secret) else self.content

    @cached_property
    def sha256(self) -> str:
        """Hex digest of the content: what an observation compares."""
        return hashlib.sha256(self.data).hexdigest()


@dataclass(frozen=True)
class DirSpec:
    path: str
    mode: int
    owner: str = "root"
    group: str = "root"
    keeps_permissions: bool = False
    """Whether an existing directory keeps its owner and mode: its creator may want others to read it."""
    shared: bool = False
    """Like `keeps_permissions`, but only if the directory holds files that are not ours."""


@dataclass(frozen=True)
class LinkSpec:
    """A symbolic link, replaced atomically."""

    path: str
    target: str


@dataclass(frozen=True)
class HostSpec:
    """All that deploy puts on one host."""

    node: str
    dirs: tuple[DirSpec, ...]
    files: tuple[FileSpec, ...]
    links: tuple[LinkSpec, ...]
    digest: str
    """A hash of all that etcd reads only at start. The unit puts it into the environment, where a task can compare it."""
    flags: frozenset[str] = frozenset()
    """etcd's command line, `--name=value` each, without what only a bootstrap reads."""
    has_default_unit: bool = False
    """Whether the unit has only our defaults and no drop-in, which systemd and etcd are known to accept."""
