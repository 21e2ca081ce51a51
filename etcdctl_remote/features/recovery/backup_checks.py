"""Check that a backup fits the cluster, and describe the backup in the plan of a restore. Pure."""

from collections.abc import Iterator, Mapping
from urllib.parse import urlsplit

from ...desired.inventory.abilities import allows
from ...desired.inventory.model import ClusterSpec, Version
from ...errors import Refused, UsageError
from ...observed.state import ClusterState
from ...values.dangers import Circumstance, Danger, Purpose
from ..backups.fetch import FetchedBackup


def refuse_newer(cluster: ClusterSpec, backup: FetchedBackup) -> None:
    """Refuse a backup saved by a newer minor version: an older etcd may not understand its data."""
    # The data's format (`minor`, 0 if unknown) counts first: during an upgrade, newer members still write the old one.
    if 0 < backup.minor <= cluster.version.minor:
        return
    if backup.manifest and backup.manifest.too_new_for(cluster.version):
        saved_by = Version.parse_leading(backup.manifest.version)
        if not allows(cluster, "upgrade"):  # an attached cluster, whose version we cannot change
            raise UsageError.unchanged(
                f"{backup.name} was saved by etcd {saved_by}, but the members have {cluster.version}",
                "upgrade them first, or choose an older backup from `backup.list`",
            )
        raise UsageError.unchanged(
            f"{backup.name} was saved by etcd {saved_by}, but the inventory asks for {cluster.version}, which may not be "
            "able to read it",
            f'set `version: "{saved_by}"` in the inventory: the restore installs it. Or choose an older backup from '
            "`backup.list`",
        )


def refuse_other_cluster(cluster: ClusterSpec, backup: FetchedBackup) -> None:
    """Refuse a file without a manifest that lists only members of another cluster, unless `--foreign` was given."""
    if not backup.foreign and _lists_only_strangers(cluster, backup.members):
        raise Refused.unchanged(
            f"{backup.name} is a backup of another cluster: none of its members matches a name or address in the "
            f"inventory of {cluster.name}",
            f"use the inventory of that cluster. Add `--foreign` if you mean to restore it into {cluster.name}, or if all "
            "nodes have changed their names and addresses",
            backup.members,
        )


def _lists_only_strangers(cluster: ClusterSpec, members: Mapping[str, str]) -> bool:
    """Whether a snapshot lists members, and the inventory knows none of them by its name or address."""
    names = {node.name for node in cluster.nodes}
    addresses = {urlsplit(cluster.peer_url(node)).hostname for node in cluster.nodes}
    member_hosts = {_url_host(url) for urls in members.values() for url in urls.split(",")}
    return bool(members) and names.isdisjoint(members) and addresses.isdisjoint(member_hosts)


def _url_host(url: str) -> str | None:
    try:
        return urlsplit(url).hostname
    except ValueError:  # a URL from a snapshot may be malformed
        return None


def dangers(cluster: ClusterSpec, backup: FetchedBackup) -> Iterator[Danger]:
    """Say what is lost, and whether the backup may be forged."""
    yield Danger(Purpose.LOSES_WRITES, _describe_loss(cluster, backup))
    if backup.unproven:
        forgery = "any user with write access to its location could have created it"
        yield Danger(Circumstance.UNVERIFIED_BACKUP, f"{backup.unproven}: {forgery}")


def _describe_loss(cluster: ClusterSpec, backup: FetchedBackup) -> str:
    when = f"{backup.manifest.taken_at:%Y-%m-%d %H:%M} UTC" if backup.manifest else f"{backup.name} was saved"
    lost = f"all data written to {cluster.name} after {when} will be lost"
    may_lack_data = backup.manifest and backup.manifest.objection
    return f"{lost}, and perhaps earlier data too" if may_lack_data else lost


def notes(cluster: ClusterSpec, state: ClusterState, backup: FetchedBackup) -> Iterator[str]:
    """Repeat the dangers, and say which cluster the backup is from."""
    yield from dangers(cluster, backup)
    yield from backup.notes
    manifest = backup.manifest
    if manifest is None:
        yield from _notes_without_manifest(cluster, backup)
    elif manifest.cluster != cluster.name:
        yield f"{backup.name} is a backup of another cluster, {manifest.cluster}: {cluster.name} gets its data"
    elif manifest.cluster_id and state.cluster_ids and manifest.cluster_id not in state.cluster_ids:
        yield (
            f"{backup.name} is from cluster id {manifest.cluster_id:x}, but the running cluster has id "
            f"{next(iter(state.cluster_ids)):x}: the backup was saved before a restore, or before a restore was undone"
        )


def _notes_without_manifest(cluster: ClusterSpec, backup: FetchedBackup) -> Iterator[str]:
    yield f"{backup.name} has no manifest: its cluster and its date are unknown"
    if backup.minor > cluster.version.minor:
        yield (
            f"{backup.name} was written by etcd 3.{backup.minor}, and etcd {cluster.version} may not understand all of "
            f"it. It is safer to restore it into a cluster that runs etcd 3.{backup.minor}"
        )
    if backup.raw:
        yield (
            f"{backup.name} is a member's database file, not a snapshot: it may lack the latest writes, and it has no "
            "checksum that proves it is intact"
        )
    if listed := ", ".join(f"{name} at {urls}" for name, urls in backup.members.items()):
        yield f"members recorded in {backup.name}: {listed}"
    if _lists_only_strangers(cluster, backup.members):
        yield (
            f"none of these members is in the inventory: this is a backup of another cluster, and {cluster.name} gets "
            "its data"
        )
