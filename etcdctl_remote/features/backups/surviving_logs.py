"""Find the member with the newest data: read the end of each write-ahead log from disk, whether or not etcd runs."""

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from pathlib import Path

from ... import scripts
from ...desired.inventory.model import ClusterSpec, Version
from ...desired.layout import Layout
from ...engine.rollout.checks.release import version_of
from ...engine.session.session import Session
from ...errors import Failed, Refused, error_text
from ...etcd.files.wal import FILE_NAME, RESTORED_TERM, Reading, Tail
from ...observed.host.unit_state import UnitConfig
from ...observed.state import ClusterState, Data, HostState, quorum
from ...remote.exchange import ErrorTail
from ...remote.host import Command, Host
from ...values.untrusted import digits, line
from ..compare.compare import compare_files
from ..compare.refusals import refusal
from .steps.recover import SnapshotFromData

MAX_HEADER_BYTES = 1 << 10
"""The maximum size of the two header lines that come before a file."""
FIRST_FILE = "0000000000000000-0000000000000000.wal"


@dataclass(frozen=True)
class Survivor:
    """The log and the database that one host still has."""

    node: str
    tail: Tail
    last_file_name: str
    written: datetime  # when that file was last written to
    database_bytes: int

    @property
    def rank(self) -> tuple[int, int]:
        """Compare logs as raft does: the later term, then the greater index."""
        term = self.tail.term or self.tail.state.term
        return term, self.tail.index

    @property
    def had_leader(self) -> bool:
        """Whether the log shows an election since its cluster was restored. Only then can the log hold a new write."""
        return self.tail.term > RESTORED_TERM  # the term in which a restore begins its log

    @property
    def may_be_restored(self) -> bool:
        """Whether the log may have begun with a restore. Only its first file shows that, and we read only the last."""
        return self.tail.restored or self.last_file_name != FIRST_FILE

    def __str__(self) -> str:
        term, _ = self.rank
        return (
            f"term {term}, entry {self.tail.index} (known to be committed: {self.tail.state.commit}), "
            f"last written {self.written:%Y-%m-%d %H:%M:%S} UTC"
        )


def read_logs(session: Session, state: ClusterState, *, tell: bool = True) -> Mapping[str, Survivor]:
    """Read the end of the log on every host. An unreadable log is left out, and is reported if `tell` is set."""
    with_data = [name for name, host in state.hosts.items() if host.data is Data.MEMBER and host.installed]
    answers = session.fleet.spread(
        {name: session.fleet.hosts[name] for name in with_data},
        lambda host: _read_log(host, state.installed[host.name]),
    )
    for name, answer in answers.items():
        if tell and isinstance(answer, Exception):
            session.ui.tell(f"{name}: its log could not be read: {error_text(name, answer)}")
    return {name: answer for name, answer in answers.items() if isinstance(answer, Survivor)}


def keep_agreeing_logs(
    session: Session, state: ClusterState, logs: Mapping[str, Survivor]
) -> Mapping[str, Survivor]:
    """Keep the logs of a majority whose keys agree: such a majority has every acknowledged write.

    Without such a majority, return all logs if no keys differ, and refuse otherwise.
    """
    # One vote for each member ID: if its directory was copied to another host, the further log wins.
    by_member = {log.tail.member: log.node for log in sorted(logs.values(), key=lambda log: log.rank)}
    comparison = compare_files(session, state, list(by_member.values()))
    if comparison.majority:
        if comparison.minority:
            session.ui.tell(f"{comparison.summary}, and is not used")
        return {name: logs[name] for name in comparison.majority}
    if comparison.has_mismatch:
        raise refusal(comparison)
    return logs


def furthest(logs: Mapping[str, Survivor]) -> Survivor:
    """Return the log that raft would elect."""
    return max(logs.values(), key=lambda log: (*log.rank, log.node))


def require_log(logs: Mapping[str, Survivor], node: str) -> Survivor:
    if node not in logs:
        raise Refused.unchanged(
            f"{node} has no readable data",
            f"see `status`. If its files are damaged, run `recover --salvage --node {node}`",
        )
    return logs[node]


def version_on(cluster: ClusterSpec, host: HostState) -> Version:
    """Return the version of our programs on a host; the inventory's if it has none."""
    installed = version_of(cluster.paths.etcd, host) if host.releases else None
    return installed or cluster.version


def plan_snapshot(cluster: ClusterSpec, state: ClusterState, best: Survivor, into: Path) -> SnapshotFromData:
    """Return the step that copies all data of a member into a file on this computer."""
    host = state.hosts[best.node]
    if host.installed is None:
        raise Refused.unchanged(f"the etcd settings of {best.node} are unknown", "see `status`")
    programs = Layout.release(version_on(cluster, host), cluster.releases_dir)
    return SnapshotFromData(
        best.node,
        data=host.installed.data,
        wal=host.installed.wal,
        programs=programs,
        last=best.last_file_name,
        tail=best.tail,
        into=into,
    )


def refuse_unread(state: ClusterState, logs: Mapping[str, Survivor]) -> None:
    """Refuse to choose while a member's log could not be read: it may be the newest."""
    unread = [name for name, host in state.hosts.items() if host.data is Data.MEMBER and name not in logs]
    if unread:
        config = state.hosts[unread[0]].installed
        data = config.data if config else "DATA"
        raise Refused.unchanged(
            f"the log of {', '.join(unread)} could not be read, and it may have the newest writes",
            f"the reason is shown above. If permission is denied, run `sudo chown -R --reference={data} {data}/member` "
            "on that host. Or run `recover --node N`: it uses the data of node N, and writes that only other members "
            "have are lost",
        )


def same_cluster(logs: Mapping[str, Survivor], survivor: Survivor) -> dict[str, Survivor]:
    """Return the logs of the same cluster as `survivor`: only those can be compared."""
    return {name: log for name, log in logs.items() if log.tail.cluster == survivor.tail.cluster}


def forced_apart(logs: Mapping[str, Survivor]) -> list[str]:
    """Name the members that have removed a majority without its knowledge, as `--force-new-cluster` does."""
    unaware = {log.tail.member for log in logs.values() if log.tail.member not in log.tail.removed}
    return [name for name, log in logs.items() if len(log.tail.removed & unaware) >= quorum(len(logs))]


class _EndOfLog(Exception):
    """Stops the transfer of a log file: the rest is empty, or the header is too long."""


def _read_log(host: Host, config: UnitConfig) -> Survivor:
    """Read the last file of a log. If it has no entry yet, also read the file before it."""
    last = _read_log_file(host, config, back=0)
    if last is None:
        raise _bad_log(host, f"there is no log in {config.wal or config.data}")
    before = None if last.tail.has_entries else _read_log_file(host, config, back=1)
    return replace(last, tail=last.tail.after(before.tail)) if before else last


class _LogReceiver:
    """Takes the output of `send_log.sh`: a line `UNIX_TIME DATABASE_BYTES`, a line with the file's name, the file."""

    def __init__(self) -> None:
        self.head = bytearray()
        self.reading = Reading()

    def take(self, data: bytes) -> None:
        """Take the next piece of the output; `_EndOfLog` if no more is needed."""
        if not self._has_head():
            self.head.extend(data)
            if not self._has_head():
                if len(self.head) > MAX_HEADER_BYTES:
                    raise _EndOfLog
                return
            time_and_size, file_name, data = bytes(self.head).split(b"\n", 2)
            self.head[:] = time_and_size + b"\n" + file_name + b"\n"
        self.reading.take(data)
        if self.reading.ended:
            raise _EndOfLog

    def _has_head(self) -> bool:
        return self.head.count(b"\n") >= 2


def _read_log_file(host: Host, config: UnitConfig, back: int) -> Survivor | None:
    """Read the log file that is `back` files before the last; None if there is no such file."""
    log_dir = Layout(data=config.data, wal=config.wal).wal_dir
    receiver = _LogReceiver()
    errors = ErrorTail()
    command = Command(
        scripts.load("backups/restore/send_log"),
        (config.data, config.wal, str(back)),
        about=f"read the end of the log in {log_dir}",
        writes=False,
    )
    exit_code = 0
    with suppress(_EndOfLog):
        exit_code = host.stream(command, None, receiver.take, errors.take)
    if exit_code:
        raise _bad_log(host, f"the log in {log_dir} cannot be read: {line(errors)}")
    if not receiver.head:
        return None
    try:
        time_and_size, name = receiver.head.decode("ascii").splitlines()
        modified_seconds, size = map(digits, time_and_size.split())
        when = datetime.fromtimestamp(modified_seconds, UTC)
    except (ValueError, OverflowError, OSError) as error:
        problem = f"the log in {log_dir} cannot be read: unexpected output from the host"
        raise _bad_log(host, problem) from error
    if not FILE_NAME.fullmatch(name):
        raise _bad_log(host, f"{line(name, 100)} in {log_dir} is not an etcd log file")
    return Survivor(host.name, receiver.reading.tail, last_file_name=name, written=when, database_bytes=size)


def _bad_log(host: Host, problem: str) -> Failed:
    return Failed(f"{host.name}: {problem}", "check that directory")
