"""`versions`: its text and its document. `report` rests on our built-in list of releases; `site` on the download site."""

from collections.abc import Iterator

from ...console.terminal.tables import Cell, Table
from ...desired.etcd import versions
from .newer_patches import PublishedPatches
from .versions import Versions


def versions_table(report: Versions, site: PublishedPatches) -> Table:
    """Show one row for each node, then the advisories, then what to do."""
    newest = ", ".join(map(str, report.newest))
    rows: list[tuple[Cell | str, ...]] = []
    for node in report.nodes:
        running = str(node.runs or node.unreleased or "-")  # `unreleased`: such as a release candidate
        style = "" if node.runs == report.wanted else "yellow"
        rows.append((node.name, Cell(running, style), str(report.wanted), Cell(node.error, "red")))
    # A node has an `offer`, what its package mirror has, if etcd comes from the distribution and not from the site.
    offers = [Cell(f"the distribution of {node.name} {node.offer}") for node in report.nodes if node.offer]
    return Table(
        ("NODE", "RUNNING", "INVENTORY", "ERROR"),
        tuple(rows),
        before=(
            Cell(f"{report.cluster}; newest patches in the built-in list of {report.date}: {newest}", "bold"),
        ),
        after=(
            *_advisory_lines(report),
            *(offers or _newer_patch_lines(site)),
            *(Cell(f"→ {line}", "yellow") for line in report.advice),
        ),
    )


def _advisory_lines(report: Versions) -> list[Cell]:
    """List the advisories that affect the cluster, and the versions that the built-in list does not cover."""
    lines = [
        Cell(
            f"{hit.advisory.name}: {hit.advisory.what} ({', '.join(hit.nodes)}; "
            f"{f'fixed in {hit.nearest_fix}' if hit.nearest_fix else 'no fix'}; {hit.advisory.source})",
            "red" if hit.advisory.security else "yellow",
        )
        for hit in report.hits
    ]
    lines += [
        Cell(f"etcd {version} is newer than the built-in list, so its problems are not known", "yellow")
        for version in report.unlisted
    ]
    if not lines and not any(node.unreleased for node in report.nodes):
        lines.append(Cell("no advisory in the built-in list affects this cluster", "green"))
    return lines


def _newer_patch_lines(site: PublishedPatches) -> Iterator[Cell]:
    for version in site.newer:
        is_supported = version.minor_version in versions.minor_versions()
        needs = "" if is_supported else ", and it needs a newer etcdctl-remote"
        yield Cell(
            f"{site.url} has etcd {version}: it may fix problems that the built-in list lacks{needs}",
            "yellow",
        )
    if site.error:
        yield Cell(f"cannot tell whether newer patches exist: {site.error}", "yellow")
    elif not site.newer:
        yield Cell(f"no newer patch was found at {site.url}")


def versions_document(report: Versions, site: PublishedPatches) -> dict[str, object]:
    nodes = []
    for node in report.nodes:
        fields = {"node": node.name, "runs": str(node.runs or node.unreleased) or None, "error": node.error}
        if node.offer:
            fields |= {"offered": node.offer.version or None, "package": node.offer.build or None}
        nodes.append(fields)
    return {
        "cluster": report.cluster,
        "wanted": str(report.wanted),
        "nodes": nodes,
        "newest": {version.minor_version: str(version) for version in report.newest},
        "table_date": report.date,
        "newer_than_table": list(map(str, report.unlisted)),
        "published": {
            "url": site.url,
            "newer": {version.minor_version: str(version) for version in site.newer},
            "error": site.error,
        },
        "advisories": [
            {
                "name": hit.advisory.name,
                "what": hit.advisory.what,
                "security": hit.advisory.security,
                "nodes": list(hit.nodes),
                "ranges": [list(pair) for pair in hit.advisory.ranges],
                "fixed": list(hit.advisory.fixed),
                "nearest": hit.nearest_fix or None,
                "source": hit.advisory.source,
            }
            for hit in report.hits
        ],
        "way_out": list(report.advice),
        "way_out_codes": [line.code for line in report.advice],
    }
