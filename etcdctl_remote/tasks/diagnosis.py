"""The tasks that say why a cluster is slow, why it is full, and whether its members agree."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

from invoke.context import Context
from invoke.exceptions import Exit

from ..desired.inventory.durations import parse_duration
from ..engine.session.cache import work_folder
from ..engine.session.task_policy import read_policy
from ..errors import Problem, UsageError
from .recovery import choose_backup
from .runner.flags import choose_inventory, command, helps
from .runner.running import look, screen, user_interface

if TYPE_CHECKING:
    from ..console.terminal.output import Output
    from ..desired.inventory.model import NodeSpec
    from ..observed.data.wal_size import WalSize
    from ..operations.backups.fetch import FetchedBackup

MAX_DEPTH = 20  # the most levels of prefixes that `usage` shows


@command
@helps(since="how far back to read the logs, such as 10m or 2d (default: 1h)")
def diagnose(context: Context, inventory: str = "", output: str = "text", since: str = "1h") -> None:
    """Find out why the cluster is slow, or lost its leader.

    Compares each member's metrics and log with the state of its host. Shows
    a timeline, then each cause with its numbers and what helps. Changes
    nothing. Exits 1 if it found a cause.

    Example: `etcdctl-remote diagnose --since 30m`
    """
    from ..console.views.diagnosis import DiagnosisView, document
    from ..operations.diagnose.diagnose import diagnose as operation

    seconds = max(1, int(parse_duration(since, "--since").total_seconds()))
    findings = look("diagnose", lambda session: operation(session, seconds), inventory, output)
    screen(output).result(DiagnosisView(findings), document(findings))
    if findings.causes:
        raise Exit(code=1)


@command
@helps(
    from_="read this backup: latest, a name, a file, a URL or NODE:NAME (default: a fresh snapshot)",
    node="take the snapshot from this node (default: a follower)",
    prefix="show only the keys with this prefix",
    depth="how many levels of prefixes to show (default: 2)",
)
def usage(
    context: Context,
    inventory: str = "",
    output: str = "text",
    from_: str = "",
    node: str = "",
    prefix: str = "",
    depth: int = 2,
) -> None:
    """Show what fills the database.

    Splits its size into live keys, history and free pages, then by prefix.
    It reads a snapshot on this computer, so the cluster gets no range
    requests. Shows no values, and changes nothing.

    Example: `etcdctl-remote usage --prefix /registry/ --depth 1`
    """
    from dataclasses import replace

    from ..console.views.usage import UsageView, document
    from ..desired.inventory.reader import load
    from ..observed.diagnosis.remedies import OURS, wording_of
    from ..operations.status.usage import usage as operation
    from ..values.untrusted import typed_key

    if from_ and node:
        raise UsageError("--node cannot be used with --from", "leave out one of the two")
    out = screen(output)
    with work_folder() as folder:
        if from_:
            backup = _fetch_backup(inventory, out, from_, folder)
            title = backup.name
            path = backup.path
            wal = None
            retention = ""
        else:
            source, path, wal = _take_snapshot(choose_inventory(inventory), out, node, folder)
            title = f"the database of {source.name}"
            retention = source.settings.get("auto-compaction-retention", "")
        report = replace(operation(path, typed_key(prefix), min(depth, MAX_DEPTH)), wal=wal)
    # The advice differs for a cluster that another tool manages. A backup may have no inventory, and gets the default.
    wording = OURS if from_ else wording_of(load(choose_inventory(inventory)))
    view = UsageView(title, report, live=not from_, wording=wording, retention=retention)
    out.result(view, {"source": title, **document(report)})


def _fetch_backup(inventory: str, out: Output, source: str, folder: Path) -> FetchedBackup:
    """Fetch a backup of any cluster. A plain file needs no inventory. Only a copy on a host needs a connection."""
    from ..console.run.progress import progress
    from ..console.run.transfer_progress import transfer_progress
    from ..operations.backups.fetch import fetch_plain_file, is_plain_file
    from ..operations.backups.fetch_from_host import HostCopy, local_snapshot
    from ..operations.backups.latest_doubts import BackupUse
    from .runner.open_session import open_session

    if is_plain_file(source):
        with transfer_progress(out, "fetch the backup") as count_bytes:
            return fetch_plain_file(source, folder, count_bytes)
    chosen = choose_backup(inventory, out, source, folder, BackupUse(only_reads=True), foreign=True)
    if not isinstance(chosen, HostCopy):  # it is fetched already
        return chosen
    path = choose_inventory(inventory)
    with (
        progress(out) as listen,
        open_session(path, read_policy("usage", "command"), ui=user_interface(out, listen)) as session,
    ):
        return local_snapshot(session, chosen)


def _take_snapshot(
    inventory: Path, out: Output, node: str, folder: Path
) -> tuple[NodeSpec, Path, WalSize | None]:
    """Save a fresh snapshot. Return its node, its file, and the size of its member's write-ahead log."""
    from ..console.run.progress import progress
    from ..observed.data.wal_size import measure
    from ..operations.backups.save import save_fresh_snapshot
    from ..operations.members.arguments import refuse_unknown_names
    from .runner.open_session import open_session

    refuse_unknown_names(inventory, node)
    with (
        progress(out) as listen,
        open_session(inventory, read_policy("usage", "command"), ui=user_interface(out, listen)) as session,
    ):
        session.require_a_host()
        source_node, path = save_fresh_snapshot(session, folder, node)
        try:
            wal = measure(session.observer.placement(source_node).wal, session.fleet.hosts[source_node])
        except Problem as problem:
            session.ui.tell(f"warning: the size of the write-ahead log is unknown: {problem.message}")
            wal = None
    return session.cluster.node(source_node), path, wal


@command
def compare(context: Context, inventory: str = "", output: str = "text") -> None:
    """Check that all members hold the same data.

    Compares their hashes at one revision. If they differ, it names the odd
    member, the first keys that differ, and the command that repairs it. Shows
    no values, and changes nothing. Exits 1 unless every member agrees.

    Example: `etcdctl-remote compare`
    """
    from ..console.views.comparison import document, table
    from ..engine.rollout.stability import observe_stable
    from ..operations.compare.compare import compare as operation
    from .runner.open_session import open_session

    out = screen(output)
    policy = read_policy("compare", "command")
    with open_session(choose_inventory(inventory), policy, ui=user_interface(out)) as session:
        session.require_a_host()
        comparison = operation(session, observe_stable(session))
        if not comparison.ok and session.journal:
            session.journal.exit = 1
    out.result(table(comparison), document(comparison))
    if not comparison.ok:
        raise Exit(code=1)
