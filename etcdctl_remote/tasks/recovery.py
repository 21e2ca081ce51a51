"""The tasks that bring data back: `restore`, `recover` and `salvage`."""

import functools
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

from invoke.context import Context

from ..engine.session.cache import work_folder
from ..engine.session.task_policy import rebuild_policy, upkeep_policy
from ..errors import UsageError
from ..local import presence
from ..values.commands import TaskCall
from ..values.ending import Ending
from .runner.allow import parse_allowed
from .runner.flags import choose_inventory, command, helps
from .runner.running import ChangeFlags, changing, consent_on, run_and_report, screen, user_interface

if TYPE_CHECKING:
    from ..console.terminal.output import Output
    from ..engine.session.consent import Consent
    from ..engine.session.session import Session
    from ..features.backups.fetch_from_host import ChosenBackup
    from ..features.backups.latest_doubts import BackupUse
    from ..features.recovery.kubernetes.places import NamespaceKeys
    from ..observed.data.keys import Selection
    from ..plan.step import Plan


@changing
@helps(
    from_="the backup: latest, a name from `backup.list`, a file, a URL such as sftp://…, or NODE:NAME for a copy on a host",
    undo="undo the last restore: put the previous data back; writes since the restore are lost",
    foreign="allow a backup of another cluster",
    prefix="restore only the keys with this prefix; can be repeated",
    key="restore only this key; can be repeated",
    namespace="restore only this Kubernetes namespace, with the objects in it",
    revision="take those keys from the cluster's own history at this revision, instead of a backup",
    overwrite="also put back those keys that have another value now; needs --from or --revision",
)
def restore(
    context: Context,
    flags: ChangeFlags,
    from_: str = "",
    undo: bool = False,
    foreign: bool = False,
    prefix: list[str] = [],  # noqa: B006 (Invoke reads the default as "repeatable")
    key: list[str] = [],  # noqa: B006
    namespace: list[str] = [],  # noqa: B006 (a list, so that an empty value is not taken for no flag)
    revision: int = 0,
    overwrite: bool = False,
    outdated: bool = False,
    unshared: bool = False,
) -> None:
    """Restore some keys, or the whole cluster.

    With --prefix, --key or --namespace, it creates the keys that are missing.
    Without --from and --revision, it undoes the last deletion of each prefix or
    key, from etcd's history or from a backup. If you may mean another deletion,
    it lists the choices. No member stops, and all other keys stay. Kubernetes'
    objects come back in order, and are checked again after 30 s.

    Otherwise, the cluster loses everything written after the backup. Works
    on the same hosts or on blank ones. The backup is checked and prepared
    before any member stops. The current data is moved aside; if a majority of
    the members had data, --undo puts it back. You must type the cluster's name.

    Example: `etcdctl-remote restore --prefix /app/`
    """
    selects_keys = bool(prefix or key or namespace)
    if selects_keys or revision or overwrite:
        mistakes = {  # each message, and whether it applies
            "--undo cannot be used with --prefix, --key, --namespace, --revision or --overwrite": undo,
            "--outdated cannot be used with --prefix, --key, --namespace, --revision or --overwrite": outdated,
            "--revision and --overwrite need --prefix, --key or --namespace": not selects_keys,
            "--namespace cannot be used with --prefix or --key": namespace and (prefix or key),
            "give one --namespace at a time": len(namespace) > 1,
            "give either --from or --revision": from_ and revision,
        }
        example = "`restore --namespace shop`" if namespace else "`restore --prefix /app/`"
        for mistake, applies in mistakes.items():
            if applies:
                raise UsageError(mistake, f"for example {example}")
        if overwrite and not (from_ or revision):
            raise _overwrite_needs_source(prefix=prefix, key=key, namespace=namespace)
        keys = _namespace_keys(namespace[0]) if namespace else _selection(prefix, key)
        use = _use(prefix=prefix, key=key, namespace=namespace, overwrite=overwrite, foreign=foreign)
        selection = {"prefix": prefix, "key": key, "namespace": namespace}
        ending = Ending.of("restore", **selection, overwrite=overwrite, foreign=foreign)
        _restore_keys(flags, from_ or revision, keys, use, ending, foreign=foreign, overwrite=overwrite)
        return
    if undo and (from_ or foreign):
        raise UsageError(
            f"--undo cannot be used with {'--from' if from_ else '--foreign'}",
            "use --undo alone to put back the data from before the last restore",
        )
    if undo:
        _undo(flags, outdated=outdated)
    elif from_:
        _restore(flags, from_, foreign=foreign, outdated=outdated, unshared=unshared)
    else:
        raise UsageError(
            "restore needs a backup",
            "for deleted keys, give --prefix, --key or --namespace. To replace all data, give --from latest, --from FILE "
            "or --from sftp://…; to undo the last restore, give --undo",
        )


def _overwrite_needs_source(**selection: list[str]) -> UsageError:
    """Only a deletion shows which revision is meant. Nothing shows which change of a value was the mistake."""
    from_backup = TaskCall.of("restore", from_="latest", **selection, overwrite=True)
    return UsageError(
        "--overwrite needs --from or --revision: the task cannot know which of the old values you mean",
        f"for the values of the last backup, run `{from_backup}`. For a key's previous value, give `--key`, and as "
        "`--revision` one less than the key's `mod_revision`, which etcdctl shows with `get KEY -w json`",
    )


def _use(**flags: bool | list[str]) -> BackupUse:
    """Spell out the flags that advice must repeat with another backup."""
    from ..features.backups.latest_doubts import BackupUse

    return BackupUse(str(TaskCall.of("", **flags)))  # without a task's name


def _restore(flags: ChangeFlags, source: str, *, foreign: bool, outdated: bool, unshared: bool) -> None:
    from ..features.backups.fetch import LATEST
    from ..features.backups.fetch_from_host import local_snapshot
    from ..features.recovery.hints import hint_on_lost_host
    from ..features.recovery.restore import restore as operation

    with work_folder() as folder:
        use = _use(foreign=foreign, outdated=outdated, unshared=unshared)
        chosen = _choose_and_accept(flags, source, folder, use, foreign=foreign)

        def restore_cluster(session: Session, consent: Consent) -> Plan:
            backup = local_snapshot(session, chosen, dry_run=consent.dry_run)
            return operation(session, consent, backup, folder, named=source != LATEST)

        policy = rebuild_policy("restore", outdated=outdated, backup=chosen.record)
        policy = replace(policy, unshared=unshared)
        on_success = "every member is healthy and serves the restored data. Next: `health`, `backup`"
        journal_flags = {"from": chosen.name, "foreign": foreign}
        with hint_on_lost_host("restore", choose_inventory(flags.inventory)):
            run_and_report(policy, restore_cluster, flags, on_success, journal_flags=journal_flags)


def _selection(prefixes: list[str], keys: list[str]) -> Selection:
    from ..observed.data.keys import Selection
    from ..values.untrusted import typed_key

    return Selection(tuple(map(typed_key, prefixes)), tuple(map(typed_key, keys)))


def _namespace_keys(name: str) -> NamespaceKeys:
    from ..features.recovery.kubernetes.places import NAMESPACE_NAME, NamespaceKeys

    if not NAMESPACE_NAME.fullmatch(name):
        raise UsageError(
            f"--namespace {name!r} is not the name of a namespace",
            "give only the name: up to 63 lowercase letters, digits and hyphens",
        )
    return NamespaceKeys(name.encode())


def _restore_keys(
    flags: ChangeFlags,
    source: str | int,
    keys: Selection | NamespaceKeys,
    use: BackupUse,
    ending: Ending,
    *,
    foreign: bool,
    overwrite: bool,
) -> None:
    """Restore some keys. `source` names a backup, or is a revision in the cluster's own history; with 0 the task chooses."""
    from ..features.backups.fetch import LATEST
    from ..features.backups.fetch_from_host import local_snapshot
    from ..features.recovery.key_source import KeyRequest
    from ..features.recovery.restore_keys import describe_success, restore_keys

    with work_folder() as folder:
        chosen: ChosenBackup | int
        if isinstance(source, int):
            chosen = source
        else:
            chosen = choose_backup(
                flags.inventory, screen(flags.output), source, folder, use, foreign=foreign
            )

        def put_back(session: Session, consent: Consent) -> Plan:
            if isinstance(chosen, int):
                return restore_keys(session, consent, KeyRequest(keys, chosen, overwrite))
            snapshot = local_snapshot(session, chosen, dry_run=consent.dry_run)
            return restore_keys(
                session, consent, KeyRequest(keys, snapshot, overwrite), named=source != LATEST
            )

        if isinstance(chosen, int):
            name = f"revision {chosen}" if chosen else "before the deletion"
            origin = Ending.of("restore", revision=chosen)
        else:
            name = chosen.name
            origin = Ending.of("restore", from_=_lasting_name(str(source), name))
        journal_flags = {"from": name, "overwrite": overwrite}
        on_success = functools.partial(describe_success, keys)
        policy = upkeep_policy("restore keys", replace(ending, flags=(*origin.flags, *ending.flags)))
        run_and_report(policy, put_back, flags, on_success, journal_flags=journal_flags)


def _lasting_name(source: str, name: str) -> str:
    """Name a backup for a later run: `latest` may then be another one, and a URL may hold a password."""
    return source if presence.surely(presence.is_file, Path(source)) else name


def choose_backup(
    inventory: str,
    out: Output,
    source: str,
    folder: Path,
    use: BackupUse,
    *,
    foreign: bool,
    with_pki: bool = False,
) -> ChosenBackup:
    """Find the backup that `--from` names, and fetch and check it in `folder`. NODE:NAME is only parsed, not fetched."""
    from ..console.run.transfer_progress import transfer_progress
    from ..desired.inventory.reader import load
    from ..features.backups.fetch import Fetcher, locate_backup
    from ..features.backups.fetch_from_host import parse_host_copy
    from ..features.backups.latest_doubts import LostKeys
    from ..features.recovery.rivals import offer_timer_backups
    from .backups import list_on_hosts

    cluster = load(choose_inventory(inventory))
    if on_host := parse_host_copy(cluster, source, folder, foreign=foreign):
        return on_host
    stores, name = locate_backup(cluster, source, user_interface(out).password)
    try:
        with transfer_progress(out, "fetch the backup") as count_bytes:
            fetcher = Fetcher(cluster, stores, folder, count_bytes, foreign=foreign, use=use)
            return fetcher.take(name, with_pki=with_pki)
    except LostKeys as refusal:
        if refusal.before_loss.last_change:  # only hosts that we manage have that record, and timers
            offer_timer_backups(refusal, list_on_hosts(cluster, inventory, "text"), use)
        raise


def _choose_and_accept(
    flags: ChangeFlags, source: str, folder: Path, use: BackupUse, *, foreign: bool
) -> ChosenBackup:
    """Check as much of the backup as is possible before any host is locked."""
    from ..desired.inventory.abilities import has_store
    from ..desired.inventory.reader import load
    from ..features.recovery.restore import accept
    from ..pki.store import Store
    from .runner.open_session import catch_up

    cluster = load(choose_inventory(flags.inventory))
    out = screen(flags.output)
    if not has_store(cluster):  # an attached cluster has no certificate store
        return choose_backup(flags.inventory, out, source, folder, use, foreign=foreign)
    catch_up(cluster.source, user_interface(out))  # update our store from the shared one, if any
    with_pki = Store.beside(cluster).load() is None  # without a local store, take the backup's certificates
    backup = choose_backup(flags.inventory, out, source, folder, use, foreign=foreign, with_pki=with_pki)

    def show(plan: Plan) -> None:
        out.warn(plan.title)

    # `accept` asks before it imports certificates of unproven origin. The title of that plan is the warning.
    consent = consent_on(out, yes=flags.yes, dry_run=flags.dry_run)
    consent = replace(
        consent,
        show=show,
        cluster=cluster.name,
        inventory=cluster.source,
        confirm=flags.confirm,
        allowed=parse_allowed(flags.allow),
    )
    out.note(accept(cluster, backup, consent))  # refuses an unfit backup, and may import its certificates
    return backup


def _undo(flags: ChangeFlags, *, outdated: bool) -> None:
    from ..features.recovery.hints import hint_on_lost_host
    from ..features.recovery.undo import describe_success
    from ..features.recovery.undo import undo as operation

    with work_folder() as folder, hint_on_lost_host("restore --undo", choose_inventory(flags.inventory)):
        policy = replace(rebuild_policy("restore", outdated=outdated), undoes=True)
        undo_restore = functools.partial(operation, folder=folder)
        run_and_report(policy, undo_restore, flags, describe_success, journal_flags={"undo": True})


@changing
@helps(
    node="use this node's data (default: the node with the most recent raft log)",
    salvage="treat the members' data as damaged, even if no failed start shows that",
)
def recover(
    context: Context,
    flags: ChangeFlags,
    node: str = "",
    salvage: bool = False,
    partial: bool = False,
    outdated: bool = False,
) -> None:
    """Rebuild a cluster without a quorum, or with a wrong list.

    Builds a new cluster from the data of one surviving member. Writes that
    this member never received are lost; the plan shows what may be lost. Make
    sure that the lost members are off and stay off, or you will have two live
    clusters. Every host in the inventory must be reachable: put a blank host at
    the address of a lost one, or remove it from the inventory. You must type
    the cluster's name.

    If the member with the newest data is damaged, it salvages the sound parts of
    the database and the log, and says exactly what comes back.

    Example: `etcdctl-remote recover --dry-run`
    """
    from ..features.members import arguments
    from ..features.recovery.hints import hint_on_lost_host
    from ..features.recovery.recover import recover as operation

    path = choose_inventory(flags.inventory)
    arguments.refuse_unknown_names(path, node)
    with work_folder() as folder, hint_on_lost_host("recover", path):
        rebuild = functools.partial(operation, folder=folder, node=node, salvage=salvage, partial=partial)
        policy = replace(rebuild_policy("recover", outdated=outdated), needs_all_hosts=not flags.dry_run)
        on_success = "every member is healthy. Next: `health`, `backup`"
        journal_flags = {"node": node, "salvage": salvage, "partial": partial}
        run_and_report(policy, rebuild, flags, on_success, journal_flags=journal_flags)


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
    from ..features.recovery.salvage_copy import CopyRequest, salvage_copy
    from ..features.recovery.views import salvage_document, salvage_text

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
