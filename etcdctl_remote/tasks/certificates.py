"""The tasks `rotate-certs` and `certs.*`."""

import functools
from collections.abc import Iterator, Mapping
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import TYPE_CHECKING

from invoke.context import Context
from invoke.exceptions import Exit

from ..desired.inventory.durations import parse_duration
from ..engine.session.task_policy import ClientUpdate, StoreUse, TaskPolicy, read_policy, refuse_attached
from ..engine.session.user_interface import UserInterface
from ..errors import UsageError, collect_into, refuse_mistakes
from ..values.ending import BY_DEPLOY, Ending
from ..values.quantities import pluralize
from .runner.deferred import Deferred
from .runner.flags import choose_inventory, command, helps
from .runner.running import (
    ChangeFlags,
    changing,
    changing_without_question,
    exit_if_undone,
    look,
    run_and_report,
    screen,
    tell_notes,
    user_interface,
)

if TYPE_CHECKING:
    from ..console.terminal.output import Output
    from ..desired.inventory.model import ClusterSpec
    from ..features.certificates.issue import Issuance
    from ..features.certificates.replace_ca import CaRequest
    from ..pki.generation import Due
    from ..pki.keyring import Ask, Passphrase
    from .runner.running import Operation

RESTORE = read_policy("certs.restore", mode="command", store=StoreUse.REPLACES)  # for asking the hosts

RENEWAL = TaskPolicy("rotate-certs", needs_all_hosts=False, writes_units=False, keeps_schedule=False)
PKI_KEYS = ("pki.names", "pki.key")
CA_NAMES = ("client", "peer")
"""The values of --ca-only."""


@command
@helps(
    within="mark certificates that expire within this time, for example 30d, 12h or 2w "
    "(default: a third of their lifetime)",
    fail_within="exit 1 if a certificate expires within this time or has another problem",
    metrics="also write Prometheus metrics to this file, for example certs.prom",
)
def certs_list(
    context: Context,
    inventory: str = "",
    output: str = "text",
    within: str | None = None,
    fail_within: str | None = None,
    metrics: str = "",
) -> None:
    """List the certificates and when they expire.

    Compares the certificates on this computer, on the nodes' disks, and those
    that the members serve. Changes nothing on the hosts. Exits 3 if a host is
    unreachable. For monitoring, use --fail-within.

    Example: `etcdctl-remote certs --fail-within 30d`
    """
    from ..features.certificates import metrics as textfile
    from ..features.certificates.list import certs as operation
    from ..features.certificates.views.certificates import CertificatesView, document

    # What expires within `window` is marked; what expires within `limit` fails the task.
    window, limit, metrics_file = _parse_list_flags(within, fail_within, metrics)
    report = look("certs", lambda session: operation(session, window), inventory, output, StoreUse.UNCHECKED)
    screen(output).result(CertificatesView(report, limit), document(report, limit))
    if metrics_file:
        textfile.write(metrics_file, report)
    if report.unreachable:
        raise Exit(code=3)
    if limit is not None and (report.damaged or report.failing(limit)):  # damaged: the store is unreadable
        raise Exit(code=1)


def _parse_list_flags(
    within: str | None, fail_within: str | None, metrics: str
) -> tuple[timedelta | None, timedelta | None, Path | None]:
    """Parse the flags of `certs`, and report all mistakes at once."""
    from ..engine.session.prometheus import require_writable

    metrics_file = Path(metrics).expanduser() if metrics else None
    mistakes: list[UsageError] = []
    window = None
    limit = None
    with collect_into(mistakes):
        window = parse_duration(within, "--within") if within is not None else None
    with collect_into(mistakes):
        limit = parse_duration(fail_within, "--fail-within") if fail_within is not None else None
    if metrics_file:
        with collect_into(mistakes):
            require_writable(metrics_file)
    refuse_mistakes(mistakes)
    return window, limit, metrics_file


@changing_without_question
@helps(
    name="the application's name (default: the kind); without --kind it is also the common name, "
    "which is the etcd user if auth is on",
    kind="use a preset: apiserver, prometheus, patroni or gateway",
    usage="what the certificate is for: client, server, or client,server (default: client)",
    names="host names and addresses to put in the certificate, separated by commas",
    days="how many days it is valid (default: pki.leaf_days in the inventory)",
    out="also write the certificate, its key and the CA certificates to this folder",
    csr="sign this certificate request (a PEM or DER file) instead of creating a key",
)
def certs_issue(
    context: Context,
    name: str = "",
    kind: str = "",
    usage: str = "client",
    names: str = "",
    days: int = 0,
    out: str = "",
    csr: str = "",
    inventory: str = "",
    output: str = "text",
) -> None:
    """Issue a certificate for an application.

    Give --name or --kind. The certificate and its key are saved in the
    certificate store. With --csr the application keeps its own key, and the
    certificate is printed unless you give --out. Contacts no host, except with
    `pki.shared`, and to ask for --kind patroni whether etcd's auth is on.

    Example: `etcdctl-remote certs.issue --name billing --out billing-certs`
    """
    from ..features.certificates.issue import issue as operation
    from ..features.certificates.views import applications
    from ..pki.clients.applications import IssueOptions
    from .runner.open_session import changing_store

    terminal = screen(output)
    options = IssueOptions(name=name, kind=kind, usage=usage, names=names, days=days, out=out, csr=csr)
    journal_flags = {"name": name, "kind": kind, "usage": usage, "out": bool(out), "csr": bool(csr)}
    path = choose_inventory(inventory)
    ui = user_interface(terminal)
    with changing_store(path, "certs.issue", journal_flags, ui) as (cluster, keys):
        issuance = operation(cluster, options, datetime.now(UTC), keys)
    issuance = _with_auth_state(cluster, issuance, path, ui)
    document = applications.document(cluster, issuance)
    if csr and not out:  # standard output then has only the certificate, for a pipe
        terminal.note(applications.issued_text(cluster, issuance))
        terminal.result(issuance.certificate.certificate_pem.decode().rstrip(), document)
    else:
        terminal.result(applications.issued_text(cluster, issuance), document)
    tell_notes(terminal, issuance.notes)
    exit_if_undone(ui)  # exits 1 if, for example, the shared store could not be updated


@changing_without_question
@helps(
    out="the folder to write the files to (required)",
    name="the name of an issued certificate (default: operator, which is issued if needed)",
)
def certs_export(
    context: Context, out: str = "", name: str = "", inventory: str = "", output: str = "text"
) -> None:
    """Write the files that a client needs to connect.

    Writes the CA certificate, a client certificate and its key to a folder,
    and prints how to use them.

    Example: `etcdctl-remote certs.export --out client`
    """
    from ..features.certificates.export import export as operation
    from ..features.certificates.views import applications
    from ..pki.clients.applications import IssueOptions
    from .runner.open_session import changing_store, fill_in_addresses

    terminal = screen(output)
    path = choose_inventory(inventory)
    ui = user_interface(terminal)
    with changing_store(path, "certs.export", {"name": name}, ui) as (cluster, keys):
        with_addresses = fill_in_addresses(cluster, path, ui)  # asks the hosts, if the inventory lacks some
        issuance = operation(with_addresses, IssueOptions(name, out=out), datetime.now(UTC), keys)
    issuance = _with_auth_state(with_addresses, issuance, path, ui)
    terminal.result(*applications.export_result(with_addresses, issuance))
    tell_notes(terminal, issuance.notes)
    exit_if_undone(ui)


def _with_auth_state(cluster: ClusterSpec, issuance: Issuance, path: Path, ui: UserInterface) -> Issuance:
    """For a certificate of Patroni, ask the cluster whether etcd's auth is on. Other kinds contact no host."""
    from ..features.certificates.auth_state import with_auth_state
    from .runner.open_session import open_session

    policy = read_policy("read auth state")
    return with_auth_state(cluster, issuance, lambda: open_session(path, policy, ui=ui))


@changing
@helps(
    name="revoke all unexpired certificates issued under this name",
    serial="revoke the certificate with this hex serial, as `openssl x509 -noout -serial` prints it",
    crl="install revocation lists from the CA's owner or from a node; one file for each CA: ca.crl,peer-ca.crl",
)
def certs_revoke(
    context: Context, flags: ChangeFlags, name: str = "", serial: str = "", crl: str = ""
) -> None:
    """Revoke a certificate.

    This cannot be undone. The task succeeds only after it has seen every
    member reject the certificate. It restarts the members one at a time, which
    closes the certificate's open connections. For a serial that the certificate
    store does not know, you must type the cluster's name; --yes is not enough.

    Example: `etcdctl-remote certs.revoke --name billing`
    """
    from ..desired.inventory.reader import load
    from ..features.certificates.revocation_targets import RevokeOptions, refuse_bad_input
    from ..features.certificates.revoke import describe_success
    from ..features.certificates.revoke import revoke as operation
    from .runner.open_session import catch_up

    path = choose_inventory(flags.inventory)
    refuse_attached(load(path), "certs.revoke")  # a cluster that another tool manages
    options = RevokeOptions(name, serial, crl)
    catch_up(path, user_interface(screen(flags.output)))  # update our store from the shared one, if any
    refuse_bad_input(path, options)
    revoke = functools.partial(operation, options=options)
    journal_flags = {"name": name, "serial": serial, "crl": bool(crl)}
    store = StoreUse.IMPORTS_REVOCATIONS if crl else StoreUse.INSTALLS
    policy = TaskPolicy("certs.revoke", store=store, clients=None, ending=BY_DEPLOY)
    run_and_report(
        policy, revoke, flags, lambda plan: describe_success(load(path)), journal_flags=journal_flags
    )


@changing
@helps(
    only="renew only these kinds, separated by commas: server, peer, client (default: all)",
    node="renew only on this node; can be repeated (default: all nodes)",
    within="renew certificates that expire within this time, for example 30d (default: a third of their lifetime)",
    force="also renew certificates that are not due",
    if_needed="print nothing if no certificate is due (for cron)",
    back="undo the last change of certificates; after --ca, members then trust the old CA again",
    passwords="change the passwords of the clients; no member is touched",
    ca="replace the CAs, all node certificates, and the nodes' secrets for etcd's auth",
    ca_only="replace only one CA: client or peer",
    fresh="with --ca: refuse to continue an earlier replacement, whose new CA a former colleague may have",
    pause_before_leaves="with --ca: pause when members trust both CAs, so you can give clients the new CA bundle",
    pause_before_drop="with --ca: pause before the old CA is dropped, so you can give clients new certificates",
)
def rotate_certs(
    context: Context,
    flags: ChangeFlags,
    only: str = "",
    node: list[str] = [],  # noqa: B006 (Invoke reads the default as "repeatable")
    within: str | None = None,
    force: bool = False,
    if_needed: bool = False,
    back: bool = False,
    passwords: bool = False,
    ca: bool = False,
    ca_only: str = "",
    pause_before_leaves: bool = False,
    pause_before_drop: bool = False,
    unshared: bool = False,
    fresh: bool = False,
) -> None:
    """Renew certificates or passwords, or replace the CAs.

    Renews the certificates of nodes and clients that are due. No member
    restarts.

    --ca replaces the CAs in three steps: trust both CAs, switch to new node
    certificates, drop the old CA. This takes two rolling restarts. The clients
    of the inventory get their files in each step. The task stops with exit 4
    before it would lock out an application from `certs.issue`; the next run
    asks whether to go on. For other applications, use the two --pause flags.
    If a CA has expired, all members restart together.

    Example: `etcdctl-remote rotate-certs --within 30d`
    """
    replaces_ca = ca or bool(ca_only)
    # A leaf is a certificate that is not a CA. The flags for leaves and those for CAs exclude each other.
    leaf_flags = {"--only": only, "--node": node, "--within": within is not None, "--force": force}
    leaf_flags |= {"--if-needed": if_needed, "--back": back}
    pauses = {"--pause-before-leaves": pause_before_leaves, "--pause-before-drop": pause_before_drop}
    ca_flags = {"--ca": replaces_ca, **pauses}
    mistakes = [*_conflicts(leaf_flags, ca_flags), *_wrong_values(only, within, ca_only)]
    if passwords and (others := _given_flags(leaf_flags | ca_flags)):
        mistakes.append(
            UsageError(f"--passwords cannot be used with {' '.join(others)}", "run them one after the other")
        )
    if fresh and not replaces_ca:
        mistakes.append(UsageError("--fresh needs --ca", "add --ca"))
    refuse_mistakes([*mistakes, *_unknown_values(flags.inventory, node, ca_only)])
    if passwords:
        _change_passwords(flags, unshared=unshared)
    elif replaces_ca:
        request = _ca_request(ca_only, before_leaves=pause_before_leaves, before_drop=pause_before_drop)
        _replace_cas(flags, replace(request, fresh=fresh), ca_only, unshared=unshared)
    else:
        due = _due(only, node, within, force=force)
        includes_clients = not node and (not only or "client" in _split_kinds(only))
        # With `to_renew=None`, clients get new certificates only for those that have expired.
        clients = ClientUpdate(to_renew=due if includes_clients and not back else None)
        renewal = Ending.of("rotate-certs", only=only, node=node, within=within, force=force)
        ending = BY_DEPLOY if back else renewal
        policy = replace(RENEWAL, unshared=unshared, clients=clients, ending=ending)
        policy = replace(policy, writes_units=True) if back else replace(policy, named_for=PKI_KEYS)
        operation = Deferred(lambda: _renewal(due, back=back))
        journal_flags = {"only": only, "node": node, "within": within, "force": force, "back": back}
        run_and_report(policy, operation, flags, "done", journal_flags=journal_flags, quiet=if_needed)


def _change_passwords(flags: ChangeFlags, *, unshared: bool) -> None:
    from ..features.clients.part import change_passwords

    clients = ClientUpdate(new_passwords=True)
    policy = replace(RENEWAL, unshared=unshared, clients=clients, ending=BY_DEPLOY)
    run_and_report(policy, change_passwords, flags, "done", journal_flags={"passwords": True})


def _replace_cas(flags: ChangeFlags, request: CaRequest, ca_only: str, *, unshared: bool) -> None:
    from ..features.certificates.replace_ca import replace_ca

    clients = ClientUpdate(new_ca="client" in request.which)
    ending = Ending.of("rotate-certs", ca=not ca_only, ca_only=ca_only)
    policy = TaskPolicy("rotate-certs", named_for=PKI_KEYS, clients=clients, unshared=unshared, ending=ending)
    operation = functools.partial(replace_ca, task=request)
    journal_flags = {"ca": ca_only or "all", "pause": request.pause}
    run_and_report(policy, operation, flags, "done", journal_flags=journal_flags)


def _renewal(due: Due, *, back: bool) -> Operation:
    from ..features.certificates.roll_back import roll_back
    from ..features.certificates.rotate import rotate

    return roll_back if back else functools.partial(rotate, due=due)


def _due(only: str, nodes: list[str], within: str | None, *, force: bool) -> Due:
    from ..pki.generation import Due
    from ..pki.profiles import Kind

    words = _split_kinds(only)
    kinds = tuple(kind for kind in Kind if not words or kind.value in words)
    window = parse_duration(within, "--within") if within is not None else None
    return Due(within=window, kinds=kinds, only=nodes or None, force=force)


def _ca_request(ca_only: str, *, before_leaves: bool, before_drop: bool) -> CaRequest:
    from ..features.certificates.replace_ca import CaRequest, Pause
    from ..pki.rotation import BOTH

    pause: Pause = ""
    if before_leaves:
        pause = "before-leaves"
    elif before_drop:
        pause = "before-drop"
    return CaRequest(frozenset(name for name in BOTH if not ca_only or name == ca_only), pause)


def _split_kinds(only: str) -> list[str]:
    return [word.strip() for word in only.split(",")] if only else []


def _wrong_values(only: str, within: str | None, ca_only: str) -> list[UsageError]:
    from ..pki.profiles import Kind

    mistakes: list[UsageError] = []
    if within is not None:
        with collect_into(mistakes):
            parse_duration(within, "--within")
    kinds = [kind.value for kind in Kind]
    if unknown := [word for word in _split_kinds(only) if word not in kinds]:
        mistakes.append(
            UsageError(f"--only {', '.join(unknown)}: unknown kind", f"choose from {', '.join(kinds)}")
        )
    if ca_only and ca_only not in CA_NAMES:
        mistakes.append(UsageError(f"--ca-only {ca_only}: unknown CA", "use client or peer"))
    return mistakes


def _unknown_values(inventory: str, nodes: list[str], ca_only: str) -> list[UsageError]:
    """Check the flags against the inventory, before any host is contacted."""
    from ..desired.inventory.reader import load, refuse_unknown

    mistakes: list[UsageError] = []
    with collect_into(mistakes):  # an error ends only its own block, and is added to the list
        cluster = load(choose_inventory(inventory))
        with collect_into(mistakes):
            refuse_unknown(nodes, cluster)
        if ca_only in CA_NAMES:
            from ..pki.rotation import BOTH, refuse_ca_only_if_shared

            refuse_ca_only_if_shared(cluster, [name for name in BOTH if name == ca_only])  # as a Literal
    return mistakes


def _given_flags(values_by_flag: Mapping[str, object]) -> list[str]:
    return [flag for flag, value in values_by_flag.items() if value]


def _conflicts(leaf_values: Mapping[str, object], ca_values: Mapping[str, object]) -> Iterator[UsageError]:
    leaf_flags = _given_flags(leaf_values)
    ca_flags = _given_flags(ca_values)
    beside_back = [flag for flag in leaf_flags if flag != "--back"]
    if leaf_flags and ca_flags:
        yield UsageError(
            f"{' '.join(leaf_flags)} cannot be used with {' '.join(ca_flags)}",
            "replacing a CA renews all its node certificates: leave out one of the two",
        )
    if ca_flags and not ca_values["--ca"]:
        yield UsageError(f"{' '.join(ca_flags)} needs --ca", "add --ca: only a CA replacement can pause")
    if "--back" in leaf_flags and beside_back:
        yield UsageError(
            f"--back cannot be used with {' '.join(beside_back)}",
            "--back undoes the whole last change: leave out the other flags",
        )
    if ca_values["--pause-before-leaves"] and ca_values["--pause-before-drop"]:
        yield UsageError(
            "--pause-before-leaves cannot be used with --pause-before-drop",
            "run the task with --pause-before-leaves first, then again with --pause-before-drop",
        )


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
    from ..features.certificates.init import Imports, refuse_second_ca
    from ..features.certificates.init import certs_init as operation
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
    from ..features.certificates.backup import backup as operation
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
    from ..desired.inventory.backup_locations import PKI
    from ..features.certificates.restore import restore as operation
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
    from ..features.certificates.from_hosts import restore_from_hosts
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
    from ..features.team.shared_store import restore_from_shared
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
