"""The task that gets data back from a copy of a damaged member."""

from __future__ import annotations

import functools
from pathlib import Path

from invoke.context import Context

from ..errors import UsageError
from .runner.flags import command, helps
from .runner.running import screen


@command
@helps(
    from_="a copy of the member's data directory, or a tar archive of it (required)",
    out="the snapshot to write (required)",
    wal="the folder of the log, if the member has a `wal-dir`",
    backup="an older snapshot of the same cluster, on which the log can be replayed",
    etcd="a folder with the programs of the member's etcd release (default: download them)",
)
def salvage(
    context: Context,
    from_: str = "",
    out: str = "",
    wal: str = "",
    backup: str = "",
    etcd: str = "",
    partial: bool = False,
    output: str = "text",
) -> None:
    """Make a snapshot from a damaged data directory.

    Takes the newest sound state of the database, and lets a temporary etcd
    replay the log from there. Says exactly what comes back. Needs no
    inventory and no SSH, and never changes its input. For a cluster with an
    inventory, `recover` does the same and rebuilds the cluster.

    Example: `etcdctl-remote salvage --from etcd.tar.gz --out saved.db`
    """
    if not (from_ and out):
        raise UsageError(
            "salvage needs --from and --out", "give a copy of the data directory, and a name for the snapshot"
        )
    from ..console.run.transfer_progress import transfer_progress
    from ..console.views.salvage import salvage_document, salvage_text
    from ..operations.recovery.salvage_copy import CopyRequest, salvage_copy

    request = CopyRequest(
        source=Path(from_).expanduser(),
        out=Path(out).expanduser(),
        wal=_optional_path(wal),
        backup=_optional_path(backup),
        etcd=_optional_path(etcd),
        partial=partial,
    )
    terminal = screen(output)
    result = salvage_copy(request, functools.partial(transfer_progress, terminal), terminal.note)
    terminal.result(salvage_text(result, request.out), salvage_document(result, request.out))


def _optional_path(path: str) -> Path | None:
    return Path(path).expanduser() if path else None
