"""The tasks for watching clusters over time: many at once, and by Prometheus."""

from __future__ import annotations

import shlex
from contextlib import suppress
from pathlib import Path

from invoke.context import Context
from invoke.exceptions import Exit

from ..engine.session.task_policy import read_policy, refuse_attached
from ..errors import Problem, UsageError
from .runner.flags import choose_inventory, command, helps
from .runner.printed_commands import commands, remember_inventory
from .runner.running import screen, user_interface


@command
@helps(file="an inventory; write the files after the task (default: all in this folder)")
def overview(context: Context, file: list[str] = [], output: str = "text") -> None:  # noqa: B006 (repeatable)
    """Show many clusters, one row each.

    Asks all at once, and prints each row when its cluster has answered. It
    changes nothing and asks for no password. Exits 0 if all are healthy, and
    otherwise with the highest code: 1 unhealthy, 2 bad inventory, 3 unreachable.

    Example: `etcdctl-remote overview prod.yaml test.yaml`
    """
    from ..console.views.overview import OverviewRow, document
    from ..operations.status.overview import Summary, inventories, summary
    from ..remote.fleet import HOSTS, Fleet
    from .runner.open_session import open_session

    paths = list(dict.fromkeys(map(Path, file))) or list(inventories(Path()))
    if not paths:
        raise UsageError("there is no inventory in this folder", "name the files, or go to their folder")
    documents: dict[Path, object] = {}  # each cluster's part of the JSON output

    def show_cluster(path: Path) -> Summary:
        try:
            with open_session(choose_inventory(str(path)), read_policy("overview")) as session:
                result = summary(session, path)
        except Problem as problem:
            result = Summary(path, problem=problem)
        with remember_inventory(str(path)), suppress(SystemExit):  # exit: the output pipe was closed
            documents[path] = commands().all_with_inventory(document(result))  # its advice gets `-i PATH`
            screen(output).show(OverviewRow(paths, result))
        return result

    screen(output).show(OverviewRow(paths))  # the headings
    # `spread` runs a function in threads and handles Ctrl-C, so an empty fleet serves as a pool. `HOSTS` is its size.
    answers = Fleet({}).spread({str(path): path for path in paths}, show_cluster, HOSTS).values()
    for answer in answers:
        if isinstance(answer, Exception):  # a bug: `show_cluster` catches every expected problem
            raise answer
    summaries = [answer for answer in answers if isinstance(answer, Summary)]
    screen(output).result("", {"clusters": [documents[path] for path in paths]})
    if worst := max(answer.exit_code for answer in summaries):
        raise Exit(code=worst)


@command
@helps(out="the folder to write the files to (required)")
def monitoring(context: Context, out: str = "", inventory: str = "", output: str = "text") -> None:
    """Write alert rules, a scrape job and a dashboard.

    The files are for Prometheus and Grafana. Each alert names the command that
    helps. A client of kind `prometheus` gets the same files from `deploy`.

    Example: `etcdctl-remote monitoring --out monitoring`
    """
    from ..desired.inventory.reader import load
    from ..operations.status.monitoring import write
    from .runner.open_session import fill_in_addresses

    if not out:
        raise UsageError("--out is required", "name a folder, for example `monitoring --out monitoring`")
    terminal = screen(output)
    path = choose_inventory(inventory)
    cluster = load(path)
    refuse_attached(cluster, "monitoring")
    written = write(fill_in_addresses(cluster, path, user_interface(terminal)), Path(out).expanduser())
    folder = shlex.quote(str(written.folder))
    lines = [f"wrote {', '.join(written.names)} to {written.folder}"]
    if written.lacks_certificate:
        lines.append(
            f"→ Prometheus needs a certificate there: run `certs.issue --kind prometheus --out {folder}`"
        )
    lines.append(
        "→ copy the folder to Prometheus, or add job and rules to its configuration; import the dashboard in Grafana"
    )
    terminal.result("\n".join(lines), {"folder": str(written.folder), "files": list(written.names)})
