"""A cluster of three after a disaster.

Its hosts send files in etcd's formats, so the real code finds, examines and ranks the copies of the data. The last member
to stop had all of `WRITES`, and every other copy has a prefix of them.
"""

import json
import zlib
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from enum import Enum
from hashlib import sha256

from etcdctl_remote import scripts
from etcdctl_remote.plan.steps.data import ASIDE
from tests.simulation.cluster import World
from tests.simulation.fake_hosts import command_result
from tests.simulation.machine import DATA
from tests.simulation.member_files import LOG_NAME
from tests.simulation.parts.damage import OTHER_DIRECTORY, WRITES

STALE_WRITES = 4  # how many of them a member has that stopped early


class Fate(Enum):
    """What has become of a member: how many writes it had, what it has lost since, and who has started it again."""

    # The arguments of `__init__`: writes, lost, started_by.
    CURRENT = len(WRITES), ""
    STALE = STALE_WRITES, ""
    DAMAGED = len(WRITES), "database"
    STALE_DAMAGED = STALE_WRITES, "database"
    WITHOUT_LOG = len(WRITES), "log"
    EMPTIED = len(WRITES), "directory"
    GONE = len(WRITES), "host"
    STARTED_EMPTY = 0, "history", "systemd"
    ROLLED_BACK = STALE_WRITES, "", "systemd"
    RESTORED_BY_HAND = STALE_WRITES, "", "operator"

    def __init__(self, writes, lost, started_by=""):
        self.started_by = started_by
        self.writes = writes
        self.lost = lost

    @property
    def gives(self):
        """How many writes can be recovered from its files. Without the log, the last write is lost."""
        if self.lost == "log":
            return self.writes - 1
        return self.writes if self.lost in ("", "database") else 0


def time_of(writes):
    """Return the time at which the cluster had this number of writes."""
    return datetime.now(UTC).replace(microsecond=0) - timedelta(hours=1 + max(0, len(WRITES) - writes))


@dataclass(frozen=True)
class HostWithFiles:
    """Answers the commands about a member's files and backups, and passes all others on to the host `usual`."""

    usual: object
    world: World

    @property
    def name(self):
        return self.usual.name

    def run(self, command):
        if command.script == scripts.load("backups/list"):
            backups = self.world.damage.timers.get(self.name, ())
            rows = (f"{backup.name} {json.dumps(json.loads(backup.encode()))}" for backup in backups)
            return command_result("\n".join(("@@backups", *rows, "@@end\n")))
        if command.script == scripts.load("backups/list_aside"):
            rows = [
                f"{DATA}/{ASIDE}.{stamp}\t{time_of(len(log)).timestamp():.0f}\t"
                for (name, stamp), (_, log) in self.world.snapshots.kept.items()
                if name == self.name and log
            ]
            if OTHER_DIRECTORY in command.args and self.name in self.world.damage.elsewhere:
                rows.append(f"{OTHER_DIRECTORY}\t1\t")  # its date is the oldest of all copies
            return command_result("\n".join(rows))
        if command.script == scripts.load("etcdctl/read") and "get" in command.args:
            return command_result(json.dumps({"header": self._header()}))
        if command.script == scripts.load("etcdctl/hash"):
            checksum = zlib.crc32(" ".join(self.world.machines[self.name].log).encode())
            return command_result(json.dumps([{"HashKV": {"header": self._header(), "hash": checksum}}]))
        return self.usual.run(command)

    def _header(self):
        return {"revision": self.world.observe().endpoints[self.name].revision}

    def stream(self, command, stdin, out, err):
        """Send a member's files. The first argument of each of these scripts is the data's directory."""
        if command.script == scripts.load("backups/salvage/send_files"):
            self.world.damage.sent.append("files")
            out(self.world.damage.data_of(self.name, command.args[0]).archive())
        elif command.script == scripts.load("backups/restore/send_log"):
            self.world.damage.sent.append("log")
            data = self.world.damage.data_of(self.name, command.args[0])
            # The log's modification time and the database's size; the log's name; then its content.
            out(b"%d 1000\n%b\n%b" % (time_of(len(data.keys)).timestamp(), LOG_NAME.encode(), data.log()))
        elif command.script == scripts.load("data/send_database"):
            database = self.world.damage.data_of(self.name, command.args[0]).database()
            out(database + sha256(database).digest())
        else:
            return self.usual.stream(command, stdin, out, err)
        return 0
