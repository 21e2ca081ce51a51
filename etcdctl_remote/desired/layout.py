"""All paths on a host. Scripts get the paths as arguments, and know only the bare names of our files."""

import re
from dataclasses import dataclass

PAUSE_RECORD = "/etcdctl-remote/paused"
"""The prefix of the keys in etcd with which a task records that it has paused Patroni."""
CANARY_KEYS = "/etcdctl-remote/canary/"
"""The prefix of the canary's keys. In a small cluster they are most keys during a change, so no backup counts them."""


@dataclass(frozen=True)
class Layout:
    """The inventory's `paths`, and all that follows from them. Names in capitals are the same on every host."""

    bin: str = "/usr/local/bin"
    config: str = "/etc/etcd"
    data: str = "/var/lib/etcd"
    wal: str | None = None

    UNITS = "/etc/systemd/system"
    UNIT = f"{UNITS}/etcd.service"
    RELEASES = "/opt/etcd"
    CURRENT = "pki/current"  # below `config`; see `certificates`
    MARKER = "member"  # below `config`; see `marker`
    TOKEN_KEY = "token.key"  # noqa: S105 - a file name
    LOGIN = "login.key"  # among the certificates: the etcd user and password of tasks, if they need one
    BACKUP_DROPIN = f"{UNITS}/etcd-backup.service.d/etcdctl-remote.conf"
    CLIENTS = "/etc/etcd-clients"
    BACKUPS = "/var/backups"
    OWN = "/var/lib/etcdctl-remote"  # for a task's files; unlike in /var/tmp, only root can write here
    PENDING_CHANGE = f"{OWN}/member-change"  # records an unfinished change of members
    LAST_CHANGE = f"{OWN}/last-change"  # records who made the last change, and with which certificates
    # The value of `config` after `adopt`. Other programs may still read the old installation's /etc/etcd.
    ADOPTED_CONFIG = "/etc/etcdctl-remote"
    ADOPTION = f"{OWN}/adoption"  # what `adopt --undo` needs; `scripts/lib/adoption.sh` describes it
    STAGED_UNIT = f"{ADOPTION}/staged.service"  # our unit, while the old one still runs
    ADOPTED_UNIT = f"{ADOPTION}/adopted.service"  # the same file, once our unit runs
    OLD_UNIT_NAME = f"{ADOPTION}/unit"  # a file that holds the name of the old unit
    OBSOLETE = f"{ADOPTION}/obsolete"  # lists the files that only the old unit needs
    # Replaces `RELEASES` for the restore of an attached cluster, where that may belong to the tool that runs the members.
    RESTORE_RELEASES = "/opt/etcdctl-remote-restore"
    POD_LOGS = f"{OWN}/pod-logs"  # copies of the logs that kubelet deletes when a pod stops
    LOCK = "/run/etcdctl-remote.lock"
    FIRST_START = "/run/etcdctl-remote.first-start"  # the unit's environment file for a first start
    TRIAL = "/run/etcdctl-remote.trial"  # for a trial start of etcd; the lock allows only one at a time
    COMMAND_OUTPUT = "/run/etcdctl-remote.output"  # of `reboot --run`
    TEMPORARY = "/run/etcdctl-remote.XXXXXX"  # for `mktemp`

    @property
    def etcd(self) -> str:
        """The link to the installed release's etcd."""
        return f"{self.bin}/etcd"

    @property
    def etcdctl(self) -> str:
        """The binary's full path, because sudo may not search there. Our wrapper has the same path plus `.sh`."""
        return f"{self.bin}/etcdctl"

    @property
    def etcdctl_env(self) -> str:
        """The file with the settings of our wrapper `etcdctl.sh`."""
        return f"{self.config}/etcdctl.env"

    @property
    def pki(self) -> str:
        """The directory with a subdirectory for each set of certificates and keys."""
        return f"{self.config}/pki"

    @property
    def certificates(self) -> str:
        """The link to the set of certificates in use."""
        return f"{self.config}/{self.CURRENT}"

    @property
    def identity(self) -> str:
        """The file that says which member a host is. It exists before the first start."""
        return f"{self.config}/identity"

    @property
    def marker(self) -> str:
        """The link to the identity file. The link says that the member has run here."""
        return f"{self.config}/{self.MARKER}"

    @property
    def restore_note(self) -> str:
        """The file that says where the data from before a restore is kept."""
        return f"{self.config}/before-restore"

    @property
    def backup_script(self) -> str:
        """The script that takes scheduled backups."""
        return f"{self.config}/backup.sh"

    @property
    def directories(self) -> tuple[str, ...]:
        """The data directory, and that of the log if it has its own."""
        return tuple(filter(None, (self.data, self.wal)))

    @property
    def wal_dir(self) -> str:
        """The directory with the files of the write-ahead log.

        It is below `self.wal`, because that may be a mount point, which etcd cannot replace: etcd creates the log as
        `wal.tmp`, removes this directory, and renames `wal.tmp` to it (server/storage/wal/wal.go, `Create`). After `adopt`
        this path is a link to `self.wal`, the old installation's `wal-dir`.
        """
        parent = self.wal or f"{self.data}/member"
        return f"{parent}/wal"

    @property
    def arguments(self) -> tuple[str, ...]:
        """The first arguments of a script that includes `lib/layout.sh`."""
        fixed = (self.CURRENT, self.MARKER, self.UNIT, self.RELEASES, self.OWN)
        return (self.bin, self.config, self.data, self.wal or "", *fixed)

    @classmethod
    def release(cls, version: object, releases: str = RELEASES) -> str:
        """Return the directory of one version's binaries."""
        return f"{releases}/v{version}"

    @classmethod
    def release_of(cls, path: str) -> str:
        """Return the version whose directory holds this file; empty if none does."""
        match = re.match(rf"{cls.RELEASES}/v([0-9.]+)/", path)
        return match[1] if match else ""

    def argv(self, endpoints: str, etcdctl: str = "") -> tuple[str, ...]:
        """Return an etcdctl command with this host's certificates, up to the sub-command. `etcdctl` names another binary."""
        pki = self.certificates
        certificates = certificate_flags(f"{pki}/ca.crt", f"{pki}/etcdctl.crt", f"{pki}/etcdctl.key")
        return (etcdctl or self.etcdctl, f"--endpoints={endpoints}", *certificates)


def certificate_flags(ca: str, certificate: str, key: str) -> tuple[str, ...]:
    """Return the flags that give etcdctl these files."""
    return f"--cacert={ca}", f"--cert={certificate}", f"--key={key}"
