"""The dangers of plans: harm that we foresee, and that the operator must accept before anything runs.

A danger's code states its kind. At a terminal, the typed name of the cluster accepts both kinds. A script was written
before its plan existed, so its `--confirm` accepts only a `Purpose`, and it must name each `Circumstance`.

Scripts contain these codes: never change one. The manual's page on safety explains them.
"""

from collections.abc import Iterable
from enum import StrEnum

from .codes import Coded


class Purpose(StrEnum):
    """Harm that the task is for, or that one of its flags asks for."""

    DESTROYS = "destroys"
    FOREIGN_BACKUP = "foreign-backup"
    HEALTHY_VOTER = "healthy-voter"
    INVENTORY_OUTDATED = "inventory-outdated"
    LOSES_WRITES = "loses-writes"
    NOT_RUNNING = "not-running"
    REBUILDS = "rebuilds"
    REPLACES_INSTALLATION = "replaces-installation"
    STORE_OUTDATED = "store-outdated"


class Circumstance(StrEnum):
    """Harm that comes from the state of the cluster, its clients or its backups. `--allow` takes these codes."""

    APISERVER = "apiserver"
    APPLIES_EDITS = "applies-edits"
    BREAKS_OBJECTS = "breaks-objects"
    BRINGS_BACK = "brings-back"
    DELETES_BACKUPS = "deletes-backups"
    DELETES_DEPENDENTS = "deletes-dependents"
    DELETES_DISK = "deletes-disk"
    EXISTING_USER = "existing-user"
    EXPOSES_BACKUP = "exposes-backup"
    GIVES_UP_WRITES = "gives-up-writes"
    KNOWN_BUGS = "known-bugs"
    LETS_IN = "lets-in"
    LOCKS_OUT = "locks-out"
    LOSES_STORE = "loses-store"
    MAYBE_ZOMBIE = "maybe-zombie"
    NO_BACKUP = "no-backup"
    NO_TLS = "no-tls"
    NOT_COMPARED = "not-compared"
    OTHER_MANAGER = "other-manager"
    PLAIN_CLIENTS = "plain-clients"
    REPEATS_RESTORE = "repeats-restore"
    REVERTS_ACCESS = "reverts-access"
    REVISIONS_GO_BACK = "revisions-go-back"
    SERVES_ALONE = "serves-alone"
    SEVERAL_DELETIONS = "several-deletions"
    STALE_LEADER = "stale-leader"
    STARTS_EMPTY = "starts-empty"
    UNCHOSEN_UPGRADE = "unchosen-upgrade"
    UNKNOWN_ENCRYPTION_KEY = "unknown-encryption-key"
    UNKNOWN_SERIAL = "unknown-serial"
    UNREAD_BACKUPS = "unread-backups"
    UNVERIFIED_BACKUP = "unverified-backup"
    V2_KEYS = "v2-keys"


class Danger(Coded):
    """A sentence on what a plan loses, whom it locks out, or whom it lets in."""

    code: Purpose | Circumstance

    def __new__(cls, code: Purpose | Circumstance, sentence: str) -> Danger:
        danger = str.__new__(cls, sentence)
        danger.code = code
        return danger


def circumstances(dangers: Iterable[Danger]) -> tuple[Circumstance, ...]:
    """List the codes that a script must allow for these dangers, each once."""
    return tuple(dict.fromkeys(danger.code for danger in dangers if isinstance(danger.code, Circumstance)))


def allow_flags(codes: Iterable[Circumstance]) -> str:
    return " ".join(f"--allow {code}" for code in codes)
