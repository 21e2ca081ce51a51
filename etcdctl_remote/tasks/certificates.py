"""The tasks `certs.*`: list, issue, export and revoke. Those about the store itself are in `certificate_store`."""

from __future__ import annotations

import functools
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import TYPE_CHECKING

from invoke.context import Context
from invoke.exceptions import Exit

from ..desired.inventory.durations import parse_duration
from ..engine.session.task_policy import StoreUse, TaskPolicy, read_policy, refuse_attached
from ..engine.session.user_interface import UserInterface
from ..errors import UsageError, collect_into, refuse_mistakes
from ..values.ending import BY_DEPLOY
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
    from ..desired.inventory.model import ClusterSpec
    from ..operations.certificates.issue import Issuance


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
    from ..console.views.certificates import CertificatesView, document
    from ..operations.certificates import metrics as textfile
    from ..operations.certificates.list import certs as operation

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
    from ..console.views import applications
    from ..operations.certificates.issue import issue as operation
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
    from ..console.views import applications
    from ..operations.certificates.export import export as operation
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
    from ..operations.certificates.auth_state import with_auth_state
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
    from ..operations.certificates.revocation_targets import RevokeOptions, refuse_bad_input
    from ..operations.certificates.revoke import describe_success
    from ..operations.certificates.revoke import revoke as operation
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
