"""Whether a backup fits the cluster that is restored from it, and what the plan says about it. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from urllib.parse import urlsplit

from ...desired.inventory.model import ClusterSpec, Version
from ...errors import Refused, UsageError
from ...observed.state import ClusterState
from ..backups.fetch import FetchedBackup


def refuse_newer(cluster: ClusterSpec, backup: FetchedBackup) -> None:
    """Refuse what a later line of etcd has saved: an older one may not know what it finds there."""
    saved = Version.leading(backup.manifest.version) if backup.manifest else cluster.version
    if saved.line != cluster.version.line and saved > cluster.version:
        raise UsageError(
            f"{backup.name} was saved by etcd {saved}, and the inventory wants {cluster.version}, which may not know what "
            "it finds there; nothing was changed",
            f'`version: "{saved}"` in the inventory, or an older backup (`backup.list`)',
        )


def refuse_other_cluster(cluster: ClusterSpec, backup: FetchedBackup) -> None:
    """Refuse a file without a manifest that lists only members of another cluster, unless `--foreign` was given."""
    if not backup.foreign and _all_unknown(cluster, backup.members):
        raise Refused(
            f"{backup.name} is a backup of another cluster: of the members that it lists the inventory of {cluster.name} "
            "has none, by name or by address; nothing was changed",
            f"use the inventory of that cluster; to make {cluster.name} of it on purpose, or if its nodes have other names "
            "and addresses by now, add `--foreign`",
            backup.members,
        )


def _all_unknown(cluster: ClusterSpec, members: Mapping[str, str]) -> bool:
    """Whether a snapshot lists members, and the inventory knows none of them by its name or address."""
    names = {node.name for node in cluster.nodes}
    addresses = {urlsplit(cluster.peer_url(node)).hostname for node in cluster.nodes}
    listed = {_host(url) for urls in members.values() for url in urls.split(",")}
    return bool(members) and names.isdisjoint(members) and addresses.isdisjoint(listed)


def _host(url: str) -> str | None:
    """Return the host of a URL; one from a snapshot may be malformed."""
    try:
        return urlsplit(url).hostname
    except ValueError:
        return None


def cost(cluster: ClusterSpec, backup: FetchedBackup) -> str:
    """Say why the question takes the cluster's name."""
    return "; ".join(filter(None, (_lost(cluster, backup), backup.unproven)))


def _lost(cluster: ClusterSpec, backup: FetchedBackup) -> str:
    when = f"{backup.manifest.taken_at:%Y-%m-%d %H:%M} UTC" if backup.manifest else f"{backup.name} was saved"
    return f"all that was written after {when} is lost to {cluster.name}"


def notes(cluster: ClusterSpec, now: ClusterState, backup: FetchedBackup) -> Iterator[str]:
    """Say what is lost, who made the backup, and which cluster it is from."""
    yield _lost(cluster, backup)
    if backup.unproven:
        yield f"{backup.unproven}: anybody who may write where it lies can have made it"
    yield from backup.passed
    manifest = backup.manifest
    if manifest is None:
        yield from _without_manifest(cluster, backup)
    elif manifest.cluster != cluster.name:
        yield f"{backup.name} is a backup of another cluster, {manifest.cluster}: {cluster.name} gets its data"
    elif manifest.cluster_id and now.cluster_ids and manifest.cluster_id not in now.cluster_ids:
        yield (
            f"{backup.name} is of cluster {manifest.cluster_id:x}, and {next(iter(now.cluster_ids)):x} serves now: it "
            "was saved before a restore, or before one was undone"
        )


def _without_manifest(cluster: ClusterSpec, backup: FetchedBackup) -> Iterator[str]:
    yield f"no manifest lies beside {backup.name}: whose it is, and when it was saved, nobody says"
    if backup.raw:
        yield (
            f"{backup.name} is a member's database file, no snapshot: what was written last may lie in its log alone, "
            "and nothing but its own pages tells whether it is whole"
        )
    listed = ", ".join(f"{name} at {urls}" for name, urls in backup.members.items())
    yield f"{backup.name} lists {listed or 'nobody'} as members"
    if _all_unknown(cluster, backup.members):
        yield f"none of them is in the inventory: it is a backup of another cluster, and {cluster.name} gets its data"
