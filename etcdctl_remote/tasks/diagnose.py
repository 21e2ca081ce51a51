"""The task that says why a cluster is slow."""

from invoke.context import Context
from invoke.exceptions import Exit

from ..desired.inventory.durations import parse_duration
from .runner.flags import command, helps
from .runner.running import look, screen


@command
@helps(since="how far back to read the logs, such as 10m or 2d (default: 1h)")
def diagnose(context: Context, inventory: str = "", output: str = "text", since: str = "1h") -> None:
    """Find out why the cluster is slow, or lost its leader.

    Compares each member's metrics and log with the state of its host. Shows
    a timeline, then each cause with its numbers and what helps. Changes
    nothing. Exits 1 if it found a cause.

    Example: `etcdctl-remote diagnose --since 30m`
    """
    from ..features.diagnose.diagnose import diagnose as operation
    from ..features.diagnose.views import DiagnosisView, document

    seconds = max(1, int(parse_duration(since, "--since").total_seconds()))
    findings = look("diagnose", lambda session: operation(session, seconds), inventory, output)
    screen(output).result(DiagnosisView(findings), document(findings))
    if findings.causes:
        raise Exit(code=1)
