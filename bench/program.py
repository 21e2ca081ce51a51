"""The program under measurement: its command lines, and what its journal says of a run."""

import json
import re
import shutil
import subprocess
import sys
from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from pathlib import Path

from etcdctl_remote.desired.inventory import reader as inventory
from etcdctl_remote.features.backups.locations.open import open_backup_stores
from etcdctl_remote.features.backups.stored.listing import read_listing
from etcdctl_remote.features.backups.stored.manifest import Manifest
from etcdctl_remote.plan.journal_entries import journal_path

CHECKOUT = (sys.executable, "-c", "from etcdctl_remote.program import main; main()")
"""What the console script does, from this checkout, whether it is installed or not."""


@dataclass(frozen=True)
class Program:
    """How the program is called on one inventory."""

    argv: Sequence[str]
    inventory: Path

    def compressing_from(self, size: str) -> Program:
        """Return this checkout's program, which sends snapshots below `size` as they are, without timing the line."""
        code = f"from etcdctl_remote.remote import compression as c; c.SMALL = {size}; {CHECKOUT[2]}"
        return replace(self, argv=(*CHECKOUT[:2], code))

    def deploy(self) -> tuple[str, ...]:
        return (*self.argv, "deploy", "--yes", "-i", str(self.inventory))

    def health(self) -> tuple[str, ...]:
        return (*self.argv, "health", "-i", str(self.inventory))

    def status(self) -> tuple[str, ...]:
        return (*self.argv, "status", "-i", str(self.inventory))

    def maintain(self) -> tuple[str, ...]:
        return (*self.argv, "maintain", "--yes", "-i", str(self.inventory))

    def rotate(self) -> tuple[str, ...]:
        return (*self.argv, "rotate-certs", "--force", "--yes", "-i", str(self.inventory))

    def restart(self) -> tuple[str, ...]:
        return (*self.argv, "restart", "--yes", "-i", str(self.inventory))

    def upgrade(self, version: str) -> tuple[str, ...]:
        return (*self.argv, "upgrade", "--to", version, "--yes", "-i", str(self.inventory))

    def backup(self, *flags: str) -> tuple[str, ...]:
        return (*self.argv, "backup", *flags, "-i", str(self.inventory))

    def compare(self) -> tuple[str, ...]:
        return (*self.argv, "compare", "-i", str(self.inventory))

    def restore(self) -> tuple[str, ...]:
        name = inventory.load(self.inventory).name
        return (*self.argv, "restore", "--from", "latest", "--confirm", name, "-i", str(self.inventory))

    def snapshot_transfer(self) -> tuple[float, int]:
        """Seconds in which the last backup brought its snapshot, and the bytes that came."""
        newest = self._newest()[1]
        return newest.seconds, newest.size

    def newest_backup(self) -> Path:
        folder, newest = self._newest()
        return folder / newest.name

    def _newest(self) -> tuple[Path, Manifest]:
        cluster = inventory.load(self.inventory)
        (folder,) = open_backup_stores(cluster)
        return Path(folder.url), read_listing(folder, cluster.name).manifests[0]

    def knows(self, task: str) -> bool:
        """Whether it has a task."""
        listing = subprocess.run((*self.argv, "--list"), capture_output=True, text=True, check=True)
        return re.search(rf"^ +{task}\b", listing.stdout, re.M) is not None

    def help(self) -> tuple[str, ...]:
        return (*self.argv, "--help")

    def forget(self) -> None:
        """Remove its certificates, its backups and its journal: the next deploy starts from nothing."""
        for folder in ("certs", "backups"):
            shutil.rmtree(self.inventory.with_name(folder), ignore_errors=True)
        journal_path(self.inventory).unlink(missing_ok=True)

    def first_turn_time(self) -> float:
        """When the last upgrade turned to its first member, in seconds since 1970."""
        stages = (entry for entry in self._last_run_entries() if entry["event"] == "stage")
        return next(
            datetime.fromisoformat(entry["at"]).timestamp()
            for entry in stages
            if entry["title"].startswith("Prepare")
        )

    def _last_run_entries(self) -> list[dict[str, str]]:
        """The journal of the last run."""
        entries = [json.loads(line) for line in journal_path(self.inventory).read_text("utf-8").splitlines()]
        return [entry for entry in entries if entry["run"] == entries[-1]["run"]]
