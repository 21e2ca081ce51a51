"""The tasks about certificates."""

from __future__ import annotations

import functools
from typing import TYPE_CHECKING

from invoke.collection import Collection
from invoke.context import Context
from invoke.exceptions import Exit

from ..errors import UsageError, collecting, refuse_mistakes
from .certificate_store import certs_backup, certs_init, certs_restore
from .flags import command, helps, inventory_path
from .running import ChangeFlags, change, changing, changing_without_question, look, screen, user_interface

if TYPE_CHECKING:
    from datetime import timedelta
    from pathlib import Path


# -- look --------------------------------------------------------------------------------------


@command
@helps(
    within="what counts as expiring: 30d, 12h, 2w (default: a third of its life is left)",
    fail_within="exit 1 if one ends within this time, or is not as it should be",
    metrics="write a Prometheus textfile, too: FILE.prom",
)
def certs_list(
    context: Context,
    inventory: str = "",
    output: str = "text",
    within: str | None = None,
    fail_within: str | None = None,
    metrics: str = "",
) -> None:
    """Every certificate of the cluster: on this laptop, on the nodes' disks, and as served.

    --fail-within 30d exits 1 if one ends by then or is not as it should be: for monitoring.
    """
    from ..console.certificates import CertificatesView, document
    from ..operations.certificates import metrics as textfile
    from ..operations.certificates.list import certs as operation

    window, limit, file = _monitoring(within, fail_within, metrics)
    found = look("certs", lambda opened: operation(opened, window), inventory, output)
    screen(output).result(CertificatesView(found, limit), document(found, limit))
    if file:
        textfile.write(file, found)
    if found.unreachable:
        raise Exit(code=3)
    if limit is not None and (found.damaged or found.failing(limit)):
        raise Exit(code=1)


def _monitoring(
    within: str | None, fail_within: str | None, metrics: str
) -> tuple[timedelta | None, timedelta | None, Path | None]:
    """Read the flags of `certs`; every mistake in them at once."""
    from pathlib import Path

    from ..desired.inventory.durations import parse_duration
    from ..operations.prometheus import writable

    file = Path(metrics).expanduser() if metrics else None
    wrong: list[UsageError] = []
    window, limit = None, None
    with collecting(wrong):
        window = parse_duration(within, "--within") if within is not None else None
    with collecting(wrong):
        limit = parse_duration(fail_within, "--fail-within") if fail_within is not None else None
    if file:
        with collecting(wrong):
            writable(file)
    refuse_mistakes(wrong)
    return window, limit, file


# -- for applications --------------------------------------------------------------------------


@changing_without_question
@helps(
    name="whose it is: the common name, and etcd's user where auth is on",
    kind="ready-made: apiserver, prometheus or patroni",
    usage="client, server, or both: client,server",
    names="host names and addresses in it, separated by commas",
    days="how long it is valid (default: pki.leaf_days of the inventory)",
    out="write the certificate, its key and the CAs into this folder",
    csr="sign this request (PEM or DER): the key stays with its owner",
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
    """Issue a certificate for an application, signed here: --name NAME, or --kind apiserver.

    With --csr only the certificate is given: on standard output, or with the CAs into --out.
    """
    from datetime import UTC, datetime

    from ..console import applications
    from ..operations.certificates.issue import issue as operation
    from ..pki.applications import IssueOptions
    from ..session import offline

    screened, wanted = screen(output), IssueOptions(name, kind, usage, names, days, out, csr)
    noted = {"name": name, "kind": kind, "usage": usage, "out": bool(out), "csr": bool(csr)}
    with offline(inventory_path(inventory), "certs.issue", noted, user_interface(screened)) as (
        cluster,
        keys,
    ):
        handed = operation(cluster, wanted, datetime.now(UTC), keys)
    for note in handed.notes:
        screened.warn(note)
    document = applications.document(cluster, handed)
    if csr and not out:
        screened.note(applications.issued(cluster, handed))
        screened.result(handed.certificate.certificate_pem.decode().rstrip(), document)
    else:
        screened.result(applications.issued(cluster, handed), document)


@changing_without_question
@helps(out="the folder for the files", name="whose certificate (default: operator, issued at need)")
def certs_export(
    context: Context, out: str = "", name: str = "", inventory: str = "", output: str = "text"
) -> None:
    """Write a client bundle (CA, certificate, key) into --out, and print how it is used."""
    from datetime import UTC, datetime

    from ..console import applications
    from ..operations.certificates.export import export as operation
    from ..pki.applications import IssueOptions
    from ..session import addressed, offline

    screened, path = screen(output), inventory_path(inventory)
    ui = user_interface(screened)
    with offline(path, "certs.export", {"name": name}, ui) as (cluster, keys):
        known = addressed(cluster, path, ui)
        handed = operation(known, IssueOptions(name, out=out), datetime.now(UTC), keys)
    for note in handed.notes:
        screened.warn(note)
    screened.result(*applications.exported(known, handed))


@changing
@helps(
    name="whose certificates: all of that name that have not ended",
    serial="one certificate by its serial, hex, as `openssl x509 -noout -serial` prints it",
    crl="a list made by the owner of the CA, or copied from a node; one for each CA: ca.crl,peer-ca.crl",
    confirm="the cluster's name: agreement to revoke a serial that nobody here knows",
)
def certs_revoke(
    context: Context, asked: ChangeFlags, name: str = "", serial: str = "", crl: str = ""
) -> None:
    """Revoke --name NAME or --serial HEX; success once every member was seen to refuse it.

    The first list for a port restarts every member, one at a time; later ones restart none.
    A serial that nobody here knows needs --confirm CLUSTER, given or typed; --yes alone is not enough.
    """
    from ..operations.certificates.revocation import RevokeOptions, refuse_bad_input
    from ..operations.certificates.revoke import revoke as operation

    wanted = RevokeOptions(name, serial, crl)
    refuse_bad_input(inventory_path(asked.inventory), wanted)
    run = functools.partial(operation, wanted=wanted)
    noted = {"name": name, "serial": serial, "crl": bool(crl)}
    done = "every member refuses it, and takes a good certificate: seen on new connections"
    change("certs.revoke", run, asked, done, noted=noted)


namespace = Collection("certs")
namespace.add_task(certs_init, name="init")
namespace.add_task(certs_backup, name="backup")
namespace.add_task(certs_restore, name="restore")
namespace.add_task(certs_list, name="list", default=True)
namespace.add_task(certs_issue, name="issue")
namespace.add_task(certs_export, name="export")
namespace.add_task(certs_revoke, name="revoke")
