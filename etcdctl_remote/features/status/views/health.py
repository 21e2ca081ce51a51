"""`health`: its text and its document."""

from ....console.terminal.tables import Cell, Table
from ....observed.health import EndpointHealth, HealthReport
from ....values.codes import code_of
from ....values.quantities import go_duration


def health_table(health: HealthReport) -> Table:
    """Show one line for each endpoint, in the words of `etcdctl endpoint health`."""
    return Table(headings=(), rows=(), before=tuple(_health_line(endpoint) for endpoint in health.endpoints))


def _health_line(endpoint: EndpointHealth) -> Cell:
    asked_at = f" (asked at {endpoint.asked_at})" if endpoint.asked_at not in ("", endpoint.endpoint) else ""
    if not endpoint.healthy:
        reason = endpoint.error or "no reason given"
        if endpoint.despite_answer:
            return Cell(f"{endpoint.endpoint} is unhealthy: {reason}", "red")
        failure = "failed to commit proposal" if endpoint.asked else "could not be checked"
        return Cell(f"{endpoint.endpoint} is unhealthy: {failure}: {reason}{asked_at}", "red")
    took = "unknown" if endpoint.took_ms is None else go_duration(endpoint.took_ms)
    text = f"{endpoint.endpoint} is healthy: successfully committed proposal: took = {took}{asked_at}"
    return Cell(text, "green")


def health_document(health: HealthReport) -> dict[str, object]:
    keys = ("node", "endpoint", "healthy", "took_ms")
    endpoints = [
        {key: getattr(endpoint, key) for key in keys}
        | error_fields(endpoint.error)
        | {"asked_at": endpoint.asked_at or None}
        for endpoint in health.endpoints
    ]
    return {"cluster": health.cluster, "healthy": health.healthy, "endpoints": endpoints}


def error_fields(error: str) -> dict[str, object]:
    """Return the JSON fields of a member's error; both are null if it has none."""
    return {"error": error or None, "error_code": code_of(error)}
