"""The task that takes over a cluster from another tool."""

import functools
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

from invoke.context import Context

from ..engine.session.cache import work_folder
from ..engine.session.task_policy import TaskPolicy
from ..errors import Failed, UsageError
from .certificates import passphrase_from
from .runner.flags import helps
from .runner.inventory_choice import DEFAULT, choose_inventory
from .runner.printed_commands import remember_inventory
from .runner.running import ChangeFlags, changing, run_and_report, screen, user_interface

if TYPE_CHECKING:
    from ..desired.inventory.model import ClusterSpec
    from ..engine.session.session import Session
    from ..features.adoption.write_inventory import LookRequest
    from ..features.certificates.init import Imports
    from ..pki.keyring import Passphrase

ADOPT = TaskPolicy("adopt", clients=None, keeps_schedule=False, needs_users=False, adopts=True)


@changing
@helps(
    cluster="the name for the cluster; with --host, looks at it and writes the inventory",
    host="a host with a member, as SSH reaches it: [USER@]HOST[:PORT]; repeat the flag for each member",
    user="with --host: the SSH user (default: from your OpenSSH configuration)",
    key="with --host: the SSH private key file (default: from your OpenSSH configuration)",
    known_hosts="with --host: the file of known host keys (default: from your OpenSSH configuration)",
    import_="also take the key of the members' CA, from these files on this computer: CERT,KEY",
    import_peer="the same for the peer CA, if it is another one: CERT,KEY",
    passphrase="where to read the passphrase of an encrypted key: ask, env:NAME or fd:NUMBER (default: ask)",  # noqa: S106 (help)
    root_password="with etcd's auth on: where to read root's password: ask, env:NAME or fd:NUMBER (default: ask)",  # noqa: S106
    undo="give the members back to their old units",
    finish="remove what the old installation no longer needs; --undo is then impossible",
)
def adopt(
    context: Context,
    flags: ChangeFlags,
    cluster: str = "",
    host: list[str] = [],  # noqa: B006 (Invoke reads the default as "repeatable")
    user: str = "",
    key: str = "",
    known_hosts: str = "",
    import_: str = "",
    import_peer: str = "",
    passphrase: str = "ask",  # noqa: S107 (where it comes from)
    root_password: str = "ask",  # noqa: S107
    undo: bool = False,
    finish: bool = False,
) -> None:
    """Take over a running cluster that another tool installed.

    With --cluster and --host it only looks, and writes an inventory for you to
    review. So it does with an inventory from `attach`. Otherwise it takes a
    backup, then restarts the members from our unit, one at a time. Version,
    settings, certificates and data stay as they are. After an interruption, run
    it again, or give --undo.

    Example: `etcdctl-remote adopt --cluster prod --host 10.0.0.11`
    """
    from ..desired.inventory.init import SshFlags
    from ..desired.inventory.reader import load, refuse_ansible
    from ..features.adoption.write_inventory import LookRequest
    from ..features.certificates.init import Imports

    has_look_flags = bool(cluster or host or user or key or known_hosts)
    has_import_flags = bool(import_ or import_peer)
    if [has_look_flags, has_import_flags, undo, finish].count(True) > 1:
        raise UsageError(
            "--host, --import, --undo and --finish belong to different steps",
            "first look with --cluster and --host; then take over, with --import if you want",
        )
    ask = user_interface(screen(flags.output)).password
    password = passphrase_from(root_password, ask, "--root-password")
    if not has_look_flags:  # -i may name an Ansible inventory by mistake
        refuse_ansible(choose_inventory(flags.inventory), "adopt", name="")
    if has_look_flags:  # the first step only looks, and writes an inventory
        _look(flags, LookRequest(cluster, host, SshFlags(user, key, known_hosts=known_hosts), password))
    elif undo or finish:
        _undo_or_finish(flags, undo=undo)
    elif not (loaded := load(choose_inventory(flags.inventory))).managed:  # an inventory from `attach`
        if has_import_flags:
            raise UsageError.unchanged(
                f"{loaded.source} is for an attached cluster, so this run only rewrites it, and would import no key",
                "run `adopt` without --import first, review the inventory, then run this command again",
            )
        _look_attached(flags, loaded, password)
    else:
        _take_over(flags, Imports(import_, import_peer, passphrase_from(passphrase, ask)), password)


def _look(flags: ChangeFlags, request: LookRequest) -> None:
    from ..features.adoption.views import survey_document, survey_table
    from ..features.adoption.write_inventory import write_from_hosts

    path = Path(flags.inventory or DEFAULT).expanduser()
    written = not flags.dry_run
    with remember_inventory(str(path)):  # printed commands get `-i` with the new file
        out = screen(flags.output)
    survey = write_from_hosts(path, request, user_interface(out), dry_run=flags.dry_run)
    out.result(survey_table(survey, written=written), survey_document(survey, written=written))


def _look_attached(flags: ChangeFlags, cluster: ClusterSpec, password: Passphrase) -> None:
    from ..features.adoption.views import survey_document, survey_table
    from ..features.adoption.write_inventory import rewrite_attached

    out = screen(flags.output)
    written = not flags.dry_run
    survey = rewrite_attached(cluster, password, user_interface(out), dry_run=flags.dry_run)
    out.result(survey_table(survey, written=written), survey_document(survey, written=written))


def _take_over(flags: ChangeFlags, imports: Imports, password: Passphrase) -> None:
    from ..features.adoption.take_over import take_over

    operation = functools.partial(take_over, imports=imports, root_password=password, backup=_take_backup)
    journal_flags = {"import": bool(imports.client or imports.peer)}
    run_and_report(ADOPT, operation, flags, "every member runs from our unit", journal_flags=journal_flags)


def _undo_or_finish(flags: ChangeFlags, *, undo: bool) -> None:
    from ..features.adoption.finish import finish
    from ..features.adoption.undo import undo as give_back

    policy = replace(ADOPT, writes_units=False)  # neither applies the inventory's settings
    if undo:
        on_success = "every member runs from its old unit"
        run_and_report(policy, give_back, flags, on_success, journal_flags={"undo": True})
    else:
        run_and_report(policy, finish, flags, "done", journal_flags={"finish": True})


def _take_backup(session: Session) -> None:
    """Take the backup that comes before the first restart, as `backup` does."""
    from ..features.backups.locations.open import open_backup_stores
    from ..features.backups.save import BackupRequest, backup, refuse_locked_out
    from ..features.backups.views.backup_results import saved_text

    refuse_locked_out(session.cluster)  # if our own key could not decrypt the backup
    with work_folder() as folder:
        stores = open_backup_stores(session.cluster, session.ui.password)
        result = backup(session, stores, folder, BackupRequest())
    session.ui.tell(saved_text(result))
    if result.problems:
        raise Failed(
            f"{'; '.join(map(str, result.problems))}; no further member was restarted",
            "fix that and run `adopt` again, or run `adopt --undo`",
        )
