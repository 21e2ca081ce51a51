"""Start the threads of `status --watch`, which read the members and the backups. The caller calls `Watch.advance`."""

import threading
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from datetime import UTC, datetime

from ....engine.session.session import Session
from ....errors import Failed, Problem
from ....local.background import start_thread
from ....values.secret import Secret
from ...backups.list import Listings, StoreListing, read_listings
from ...backups.locations.open import open_backup_stores
from ...backups.locations.store import BackupStore
from .readers import NodeReader
from .timeline import STALE, MemberReading, Timeline

BACKUPS_PERIOD = 300.0
"""Seconds between two looks at the backup locations."""


@dataclass
class Watch:
    """What is known of the cluster. The readers' threads keep it current."""

    cluster: str
    readers: dict[str, NodeReader]
    timeline: Timeline = field(default_factory=Timeline)
    backups: Listings | None = None
    crash: Exception | None = None  # what ended a thread; `advance` raises it

    @property
    def certificate_days(self) -> int | None:
        """The days until the first certificate of a node expires."""
        by_node = (reader.certificate_days for reader in self.readers.values())
        return min((days for days in by_node if days is not None), default=None)

    def advance(self) -> Sequence[str]:
        """Bring the view up to date, and return what changed."""
        if self.crash:
            raise self.crash
        now = time.monotonic()
        readings = {
            name: reader.latest or MemberReading(now, error="no answer")
            for name, reader in self.readers.items()
        }
        return self.timeline.advance(readings, now, datetime.now(UTC))


class Passwords:
    """Asks for each password once, before the view takes the terminal; later it only repeats the answers."""

    def __init__(self, ask: Callable[[str], Secret] | None) -> None:
        self._ask = ask
        self._typed = dict[str, Secret]()

    def ask(self, prompt: str) -> Secret:
        """Ask for a password, and remember the answer."""
        if self._ask:
            self._typed[prompt] = self._ask(prompt)
        return self.repeat(prompt)

    def repeat(self, prompt: str) -> Secret:
        """Return the earlier answer to this prompt. Raises Failed if there is none."""
        if prompt not in self._typed:
            raise Failed(f"the {prompt} is needed: start `status --watch` again, in a terminal")
        return self._typed[prompt]


@contextmanager
def watch_members(session: Session, password: Callable[[str], Secret]) -> Iterator[Watch]:
    """Watch the members during a `with` block. It begins once each node has a reading, or after 2 * `STALE` s."""
    stop = threading.Event()
    cluster = session.cluster
    watch = Watch(
        cluster.name, {node.name: NodeReader(session, node.name, stop, password) for node in cluster.nodes}
    )

    def read_backups() -> None:
        stores: Sequence[BackupStore] = ()
        while not stop.is_set():
            try:
                stores = stores or open_backup_stores(cluster, password)  # once: each keeps its connection
                watch.backups = read_listings(cluster, stores, datetime.now(UTC))
            except Problem as problem:
                failed = (StoreListing(url="", problem=problem),)
                watch.backups = Listings(cluster.name, datetime.now(UTC), cluster.backup.max_age, failed)
            stop.wait(BACKUPS_PERIOD)

    def run_and_keep_crash(work: Callable[[], None]) -> None:
        try:
            work()
        except Exception as error:  # a bug; without its thread the view would show old facts
            watch.crash = error

    for work in (read_backups, *(reader.keep_reading for reader in watch.readers.values())):
        start_thread("watch", run_and_keep_crash, work)
    try:
        deadline = time.monotonic() + 2 * STALE
        while time.monotonic() < deadline and not all(reader.latest for reader in watch.readers.values()):
            time.sleep(0.05)
        yield watch
    finally:
        stop.set()
