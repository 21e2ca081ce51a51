"""The task that writes the files for Prometheus and Grafana."""

import shlex
from pathlib import Path

from invoke.context import Context

from ..engine.session.task_policy import refuse_attached
from ..errors import UsageError
from .runner.flags import choose_inventory, command, helps
from .runner.running import screen, user_interface


@command
@helps(out="the folder to write the files to (required)")
def monitoring(context: Context, out: str = "", inventory: str = "", output: str = "text") -> None:
    """Write alert rules, a scrape job and a dashboard.

    The files are for Prometheus and Grafana. Each alert names the command that
    helps. A client of kind `prometheus` gets the same files from `deploy`.

    Example: `etcdctl-remote monitoring --out monitoring`
    """
    from ..desired.inventory.reader import load
    from ..features.monitoring.monitoring import write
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
    lines.append(
        "→ the metrics of backups and certificates come from `maintain --metrics FILE` in cron. "
        "Name a .prom file of node_exporter's textfile collector, and let Prometheus scrape it; alerts fire until then"
    )
    terminal.result("\n".join(lines), {"folder": str(written.folder), "files": list(written.names)})
