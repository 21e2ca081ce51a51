"""The tasks that create, back up and restore the certificate store: the folder on this computer with all CAs and keys."""

from __future__ import annotations

from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path
from typing import TYPE_CHECKING

from invoke.context import Context

from ..engine.session.task_policy import StoreUse, read_policy
from ..engine.session.user_interface import UserInterface
from ..errors import UsageError
from ..values.quantities import pluralize
from .runner.flags import choose_inventory, helps
from .runner.running import changing_without_question, exit_if_undone, screen, user_interface

if TYPE_CHECKING:
    from ..console.terminal.output import Output
    from ..pki.keyring import Ask, Passphrase

RESTORE = read_policy("certs.restore", mode="command", store=StoreUse.REPLACES)  # for asking the hosts


@changing_without_question
@helps(
    import_="import the client and server CA from these files: CERT,KEY; in CERT, the chain up to the root "
    "follows the CA (default: create a CA)",
    import_peer="import the peer CA from these files: CERT,KEY (default: create a CA)",
    passphrase="where to read the passphrase of an encrypted key: ask, env:NAME or fd:NUMBER (default: ask)",  # noqa: S106 (help)
)
def certs_init(
    context: Context,
    import_: str = "",
    import_peer: str = "",
    passphrase: str = "ask",  # noqa: S107 (where it comes from)
    inventory: str = "",
    output: str = "text",
    dry_run: bool = False,
) -> None:
    """Create or import the CAs before the first deploy.

    Optional: `deploy` creates the CAs if there are none. If the CAs exist
    already, this task only encrypts or decrypts their keys to match
    `pki.ca_key` in the inventory.

    Example: `etcdctl-remote certs.init --import ca.crt,ca.key`
    """
    from ..engine.rollout.lost_certificates import was_deployed
    from ..operations.certificates.init import Imports, refuse_second_ca
    from ..operations.certificates.init import certs_init as operation
    from ..pki.store import Store
    from .runner.open_session import changing_store, open_session

    out = screen(output)
    ui = user_interface(out)
    imports = Imports(import_, import_peer, passphrase_from(passphrase, ui.password))
    journal_flags = {"import": bool(import_), "import_peer": bool(import_peer), "dry_run": dry_run}
    path = choose_inventory(inventory)
    with changing_store(path, "certs.init", journal_flags, ui) as (cluster, keys):
        store = Store.beside(cluster, keys)
        # The journal shows a deploy, but the store is gone. So ask the hosts whether they still have members.
        if store.load() is None and was_deployed(cluster):
            with open_session(path, read_policy("certs.init"), ui=ui) as session:
                refuse_second_ca(session)
        result = operation(cluster, store, imports, dry_run=dry_run)
    for warning in result.warnings:
        out.warn(warning)
    lines = [f"{'dry run: ' if dry_run else ''}{line}" for line in result.changes] or ["nothing to do"]
    out.result("\n".join(lines), result.document())
    exit_if_undone(ui)  # exits 1 if, for example, the shared store could not be updated


@changing_without_question
@helps(
    out="the file to write; it must not exist (default: certs/CLUSTER-DATE.tar.age)",
    recipient="encrypt for this age recipient or SSH public key; can be repeated (default: those in pki.ca_key)",
    passphrase="encrypt with a passphrase instead, and read it from: ask, env:NAME or fd:NUMBER",  # noqa: S106 (help)
)
def certs_backup(
    context: Context,
    out: str = "",
    recipient: list[str] = [],  # noqa: B006 (Invoke reads the default as "repeatable")
    passphrase: str = "",
    inventory: str = "",
    output: str = "text",
) -> None:
    """Save all certificates and keys to an encrypted file.

    The file is encrypted with age. If there are no recipients, the task asks
    for a passphrase. Keep the file somewhere other than this computer: the
    hosts do not have the CA keys.

    Example: `etcdctl-remote certs.backup --out demo-certs.tar.age`
    """
    from ..operations.certificates.backup import backup as operation
    from ..pki.store import Store
    from .runner.open_session import open_offline

    if recipient and passphrase:
        raise UsageError("--recipient cannot be used with --passphrase", "leave out one of the two")
    terminal = screen(output)
    ui = user_interface(terminal)
    phrase = passphrase_from(passphrase or "ask", ui.password)  # read only if there are no recipients
    with open_offline(choose_inventory(inventory), "certs.backup", {"out": bool(out)}, ui) as (cluster, _):
        store = Store.beside(cluster)
        stamp = f"{datetime.now(UTC):%Y%m%dT%H%M%SZ}"
        path = Path(out).expanduser() if out else store.root.with_name(f"{cluster.name}-{stamp}.tar.age")
        recipients = [] if passphrase else list(recipient or cluster.pki.ca_key.recipients)
        archive = operation(cluster, store, path, recipients, phrase)
    file_count = len(archive.tree)
    protection = f"for {pluralize(len(recipients), 'recipient')}" if recipients else "with the passphrase"
    terminal.result(
        f"{path} written: {file_count} files, encrypted {protection}. Now copy it to another computer.",
        {"backup": str(path), "files": file_count, "bytes": archive.bytes},
    )


@changing_without_question
@helps(
    from_="the backup file, written by `certs.backup` or `backup --with-pki`",
    from_hosts="rebuild the certificate store from the nodes, without the CA keys",
    from_shared="take the store from `pki.shared` that the hosts vouch for, even if this one has changed too",
    identity="the age identity or SSH private key file that decrypts the backup "
    "(default: pki.ca_key.identity or pki.shared.identity, or backup.identity for a file from `backup --with-pki`)",
    passphrase="where to read the backup's passphrase, if it has one: ask, env:NAME or fd:NUMBER (default: ask)",  # noqa: S106 (help)
)
def certs_restore(
    context: Context,
    from_: str = "",
    from_hosts: bool = False,
    from_shared: bool = False,
    identity: str = "",
    passphrase: str = "",
    inventory: str = "",
    output: str = "text",
) -> None:
    """Restore the certificate store on this computer.

    An existing certificate store is moved aside. If you have no backup, or only
    an outdated one, use --from-hosts. The nodes do not have the CA keys. Unless
    the existing store has them, you then need `rotate-certs --ca` before you
    can issue or renew certificates.

    Example: `etcdctl-remote certs.restore --from demo-certs.tar.age`
    """
    from ..operations.certificates.restore import restore as operation
    from ..pki.copies import PKI
    from ..pki.store import Store
    from .runner.open_session import open_offline

    if [bool(from_), from_hosts, from_shared].count(True) != 1:
        raise UsageError(
            "certs.restore needs exactly one of --from, --from-hosts and --from-shared",
            "give --from FILE with a file from `certs.backup`; if you have none, run `certs.restore --from-hosts`",
        )
    out = screen(output)
    ui = user_interface(out)
    if from_hosts:
        _restore_from_hosts(inventory, out, ui)
        return
    if from_shared:
        _restore_from_shared(inventory, out, ui)
        return
    phrase = passphrase_from(passphrase or "ask", ui.password)
    with open_offline(choose_inventory(inventory), "certs.restore", {}, ui) as (cluster, keys):
        # A file from `backup --with-pki` (suffix `PKI`) is encrypted like the data backups, any other like the CA keys.
        default_identity = cluster.backup.identity if from_.endswith(PKI) else cluster.pki.ca_key.identity
        if not default_identity and cluster.pki.shared:
            default_identity = cluster.pki.shared.identity
        identity_file = Path(identity).expanduser() if identity else default_identity
        keys = replace(keys, spec=replace(keys.spec, identity=identity_file))  # to decrypt the backup
        keys.passphrase = phrase
        outcome = operation(cluster, Store.beside(cluster), Path(from_).expanduser(), keys, datetime.now(UTC))
    out.result(
        outcome or "nothing to do: the certificate store already matches the backup",
        {"restored": bool(outcome), "what": outcome},
    )


def _restore_from_hosts(inventory: str, out: Output, ui: UserInterface) -> None:
    from ..operations.certificates.from_hosts import restore_from_hosts
    from .runner.open_session import open_session

    path = choose_inventory(inventory)
    with open_session(path, RESTORE, ui=ui, arguments={"from_hosts": True}) as session:
        result = restore_from_hosts(session, datetime.now(UTC))
    for note in result.notes:
        out.warn(note)
    outcome = result.summary or "nothing to do: this computer already has the cluster's certificates"
    out.result(
        outcome, {"restored": bool(result.summary), "what": result.summary, "notes": list(result.notes)}
    )


def _restore_from_shared(inventory: str, out: Output, ui: UserInterface) -> None:
    from ..operations.team.shared_store import restore_from_shared
    from .runner.open_session import open_session

    path = choose_inventory(inventory)
    with open_session(path, RESTORE, ui=ui, arguments={"from_shared": True}) as session:
        outcome = restore_from_shared(session, RESTORE)
    out.result(outcome, {"restored": True, "what": outcome})


def passphrase_from(source: str, ask: Ask | None, flag: str = "--passphrase") -> Passphrase:
    """Parse where to read a passphrase: `ask`, `env:NAME` or `fd:NUMBER`. The passphrase itself is never an argument."""
    from ..desired.inventory import value_checks
    from ..pki.keyring import Passphrase

    noun = flag.rpartition("-")[2]  # "passphrase" or "password"
    try:
        return Passphrase(value_checks.check_passphrase_source(source), ask, by=flag, noun=noun)
    except ValueError:
        raise UsageError(
            f"{flag} takes the source of the {noun}, not the {noun} itself",
            "use ask, env:NAME or fd:NUMBER",
        ) from None
