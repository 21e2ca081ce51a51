"""The Grafana dashboard: the tiles of `tiles.py`, then what needs attention, then load, then the causes of slowness."""

import hashlib
from typing import NamedTuple

from ...desired.inventory.model import ClusterSpec
from .alerts import FSYNC, QUOTA_USED, ROUND_TRIP, for_cluster, job, quantile
from .tiles import Tile, tiles_of

GRID = 24  # the width of Grafana's grid
COLUMNS = 3
WIDTH = GRID // COLUMNS  # of a graph
HEIGHT = 8
TILE_HEIGHT = 4
SOURCE = {"type": "prometheus", "uid": "${source}"}
UNKNOWN = {"type": "special", "options": {"match": "null+nan", "result": {"text": "unknown", "color": "red"}}}
"""How a tile shows that it has no value."""


class Panel(NamedTuple):
    """A graph with one line for each member."""

    title: str
    unit: str
    expression: str  # PromQL, in which `for_cluster` replaces `{JOB}` with this cluster's job


def _rate(counter: str) -> str:
    return f"sum by (node) (rate({counter}_total{{JOB}}[5m]))"


PANELS = (
    Panel("Members that answer", "none", "up{JOB}"),
    Panel("Leader", "none", "etcd_server_is_leader{JOB}"),
    Panel("Leader changes in an hour", "none", "increase(etcd_server_leader_changes_seen_total{JOB}[1h])"),
    Panel("Quota used", "percentunit", QUOTA_USED),
    Panel("Database in use", "bytes", "etcd_mvcc_db_total_size_in_use_in_bytes{JOB}"),
    Panel("Keys", "short", "etcd_debugging_mvcc_keys_total{JOB}"),
    Panel("Writes", "ops", _rate("etcd_mvcc_put")),
    Panel("Requests", "reqps", _rate("grpc_server_started")),
    Panel("Watchers", "short", "etcd_debugging_mvcc_watcher_total{JOB}"),
    Panel("Log sync, p99", "s", FSYNC),
    Panel("Database commit, p99", "s", quantile("disk_backend_commit_duration")),
    Panel("Peer round trip, p99", "s", ROUND_TRIP),
    Panel("Pending proposals", "short", "etcd_server_proposals_pending{JOB}"),
    Panel("Failed proposals", "ops", _rate("etcd_server_proposals_failed")),
    Panel("Slow applies", "ops", _rate("etcd_server_slow_apply")),
    Panel("CPU", "percentunit", _rate("process_cpu_seconds")),
    Panel("Memory", "bytes", "process_resident_memory_bytes{JOB}"),
    Panel("Sent to clients", "Bps", _rate("etcd_network_client_grpc_sent_bytes")),
)


def dashboard(cluster: ClusterSpec, members: int) -> dict[str, object]:
    """Return the dashboard, for import or provisioning. Its user chooses the data source, the variable `source`."""
    tiles = tiles_of(cluster, members)
    panels = (
        *(_tile(cluster, tile, number, len(tiles)) for number, tile in enumerate(tiles)),
        *(_graph(cluster, panel, number) for number, panel in enumerate(PANELS)),
    )
    return {
        "uid": f"etcd-{hashlib.sha256(job(cluster).encode()).hexdigest()[:16]}",  # at most 40 characters
        "title": f"etcd {cluster.name}",
        "tags": ["etcd"],
        "schemaVersion": 39,
        "refresh": "30s",
        "time": {"from": "now-3h", "to": "now"},
        "templating": {"list": [{"name": "source", "type": "datasource", "query": "prometheus"}]},
        "panels": list(panels),
    }


def _tile(cluster: ClusterSpec, tile: Tile, number: int, count: int) -> dict[str, object]:
    """Describe a tile. It asks only for this moment, because over a range Grafana would show the last known value."""
    left = GRID * number // count
    right = GRID * (number + 1) // count
    steps = [{"value": start, "color": colour} for start, colour in tile.colours]
    words = [
        {"type": "range", "options": {"from": start, "to": None, "result": {"text": word, "color": "red"}}}
        for start, word in tile.words
    ]
    style = {
        "unit": tile.unit,
        "decimals": 0,
        "color": {"mode": "thresholds"},
        "thresholds": {"mode": "absolute", "steps": steps},
        "mappings": [UNKNOWN, *words],
    }
    expression = for_cluster(f"({tile.expression}) or on () vector(NaN)", cluster)
    return {
        "id": len(PANELS) + number + 1,  # after the graphs, to which users may have links
        "type": "stat",
        "title": tile.title,
        "gridPos": {"x": left, "y": 0, "w": right - left, "h": TILE_HEIGHT},
        "datasource": SOURCE,
        "fieldConfig": {"defaults": style, "overrides": []},
        "options": {
            "colorMode": "background",
            "graphMode": "none",
            "textMode": "name" if tile.shows_node else "value",
            "reduceOptions": {"calcs": ["last"]},
        },
        "targets": [
            {"refId": "A", "expr": expression, "legendFormat": "{{node}}", "instant": True, "range": False}
        ],
    }


def _graph(cluster: ClusterSpec, panel: Panel, number: int) -> dict[str, object]:
    row, column = divmod(number, COLUMNS)
    return {
        "id": number + 1,
        "type": "timeseries",
        "title": panel.title,
        "gridPos": {"x": column * WIDTH, "y": TILE_HEIGHT + row * HEIGHT, "w": WIDTH, "h": HEIGHT},
        "datasource": SOURCE,
        "fieldConfig": {"defaults": {"unit": panel.unit, "min": 0}, "overrides": []},
        "targets": [
            {"refId": "A", "expr": for_cluster(panel.expression, cluster), "legendFormat": "{{node}}"}
        ],
    }
