"""The task `check`. It checks the cluster's hosts, or with `--from`, whether another host's applications can connect."""

from dataclasses import replace
from functools import partial

from invoke.context import Context
from invoke.exceptions import Exit

from ..engine.session.task_policy import read_policy
from ..errors import UsageError
from .runner.flags import choose_inventory, command, helps
from .runner.running import look, screen, user_interface


@command
@helps(from_="test only whether the applications on this host, as [USER@]HOST[:PORT], can use the cluster")
def check(context: Context, inventory: str = "", output: str = "text", from_: str | None = None) -> None:
    """Check the hosts, and what clients need.

    Checks the hosts, their disks, the network between them and the etcd
    download. Each finding shows the measured value or the fix. The checks
    write a temporary file on each data disk and briefly listen on etcd's ports
    if they are free. On an attached cluster it tests the connections of peers
    and clients instead, and changes nothing. On a running cluster it ends with
    what a client needs. With --from it follows the settings of that host's
    Patroni or kube-apiserver. Exits 1 if a check fails; warnings exit 0.

    Example: `etcdctl-remote check --from db1`
    """
    fails = _check_hosts(inventory, output) if from_ is None else _check_from(from_, inventory, output)
    if fails:
        raise Exit(code=1)


def _check_hosts(inventory: str, output: str) -> bool:
    from ..console.run.progress import progress
    from ..desired.inventory.abilities import is_managed
    from ..features.applications.check import check_clients
    from ..features.check.attached import check_attached
    from ..features.check.managed import check as check_managed
    from ..observed.host.findings import Grade, document
    from .runner.open_session import open_session

    out = screen(output)
    with progress(out) as listen:
        ui = user_interface(out, listen)
        with open_session(choose_inventory(inventory), read_policy("check", "command"), ui=ui) as session:
            on_hosts = check_managed(session) if is_managed(session.cluster) else check_attached(session)
            for_clients, client_needs = check_clients(session)  # no needs unless the cluster runs
            findings = (*on_hosts, *for_clients)
            fails = any(finding.result is Grade.FAIL for finding in findings)
            if fails and session.journal:
                session.journal.exit = 1
    from ..features.check.views import NeedsText, needs_document
    from ..features.status.views.reports import findings_grid, findings_table

    table = findings_grid(findings) if out.width else findings_table(findings)  # only a terminal has a width
    if client_needs:
        clients = {"clients": needs_document(client_needs)}
        out.result(replace(table, followed_by=NeedsText(client_needs)), document(findings) | clients)
    else:
        out.result(table, document(findings))
    return fails


def _check_from(host: str, inventory: str, output: str) -> bool:
    from ..desired.inventory.ssh_target import SshTarget
    from ..features.applications.check import check_from
    from ..features.check.views import HostText, host_document

    try:
        target = SshTarget.parse(host)
    except ValueError as error:
        raise UsageError(f"--from: {error}") from error
    report = look("check", partial(check_from, target=target), inventory, output)
    out = screen(output)
    out.result(HostText(report, out.commands), host_document(report))
    return report.fails
