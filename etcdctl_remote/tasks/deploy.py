"""The tasks that set up, start, stop and remove a cluster. Each has a `TaskPolicy`: the shared checks that it gets."""

import dataclasses
import functools
from typing import TYPE_CHECKING

from invoke.context import Context
from invoke.exceptions import Exit

from ..engine.session.deploy_policy import DEPLOY, PLAN
from ..engine.session.task_policy import StoreUse, TaskPolicy, rebuild_policy, upkeep_policy
from ..errors import UsageError
from ..values.ending import BY_DEPLOY, Ending
from .runner.deferred import Deferred
from .runner.flags import choose_inventory, command, helps
from .runner.printed_commands import remember_inventory
from .runner.running import (
    ChangeFlags,
    changing,
    consent_on,
    run_and_report,
    screen,
    show_plan,
    user_interface,
)

if TYPE_CHECKING:
    from .runner.running import Operation

# `start` and `stop` must also work without a certificate store, and during an unfinished restore.
_START_OR_STOP = dataclasses.replace(
    upkeep_policy("start"), store=StoreUse.OPTIONAL, needs_users=False, during_restore=True
)
START = dataclasses.replace(_START_OR_STOP, during_adoption=True, ends_rebuild=True)
_STOP = dataclasses.replace(_START_OR_STOP, task="stop", needs_all_hosts=True, ending=Ending("stop"))


@command
@helps(
    cluster="the cluster's name (required with --node)",
    node="a node, as NAME=ADDRESS or NAME=DNS-NAME; repeat the flag for each node (default: three examples to edit)",
    version="the etcd version, for example 3.6.18 (default: the newest that etcdctl-remote knows)",
    user="the SSH user (default: from your OpenSSH configuration)",
    key="the SSH private key file (default: from your OpenSSH configuration)",
    known_hosts="the file of known host keys (default: from your OpenSSH configuration)",
    ssh="how SSH reaches a node, as NAME=[USER@]HOST[:PORT]; can be repeated (default: at the node's address)",
    inventory="the file to write; it must not exist (default: inventory.yaml)",
    schema="print the inventory's JSON Schema for editors, and write no file",
)
def init(
    context: Context,
    cluster: str = "",
    node: list[str] = [],  # noqa: B006 (Invoke reads the default as "repeatable")
    version: str = "",
    user: str = "",
    key: str = "",
    ssh: list[str] = [],  # noqa: B006
    inventory: str = "",
    output: str = "text",
    schema: bool = False,
    known_hosts: str = "",
) -> None:
    """Write an inventory file for a new cluster.

    Without --node, the file has example addresses: replace them with your own.
    Contacts no host, and never overwrites a file.

    Example: `etcdctl-remote init --cluster demo --node n1=10.0.0.11`
    """
    from ..desired.inventory.init import SshFlags, json_schema
    from ..features.deploy import init as operation

    if schema:
        screen("json").result("", json_schema())
        return
    written = operation.init(
        inventory, cluster=cluster, nodes=node, version=version, login=SshFlags(user, key, ssh, known_hosts)
    )
    path = written.source
    with remember_inventory(str(path)):  # printed commands get `-i` with the new file
        out = screen(output)
    for line in written.warnings:
        out.warn(line)
    next_steps = "`check`, then `deploy`" if node else "write your hosts' addresses into it, then `deploy`"
    out.result(f"{path} written. Next: {next_steps}.", {"inventory": str(path)})


@command
def plan(context: Context, inventory: str = "", output: str = "text") -> None:
    """Show what a deploy would change.

    Shows every step, with file diffs, and changes nothing. Exits 0 if there is
    nothing to do, 5 if there are changes, 1 if a member runs but is unhealthy,
    and 4 if the members could not reconnect after a planned restart.

    Example: `etcdctl-remote plan`
    """
    from ..features.converge.converge import converge as operation
    from .runner.open_session import open_session
    from .runner.parts import run_with_parts

    out = screen(output)
    with open_session(choose_inventory(inventory), PLAN, ui=user_interface(out)) as session:
        # A dry run of `deploy`, with the parts that follow it: clients, backup schedule and Patroni.
        deploy_plan = run_with_parts(session, consent_on(out, yes=False, dry_run=True), PLAN, operation)
    show_plan(out, deploy_plan)
    if deploy_plan:  # it has steps
        raise Exit(code=5)


@changing
@helps(replace="first move aside the etcd of another installation, if no key was ever written to it")
def deploy(context: Context, flags: ChangeFlags, unshared: bool = False, replace: bool = False) -> None:
    """Install the cluster, or apply inventory changes.

    Shows the plan and asks once. The first deploy starts all members together.
    Later deploys add new nodes, remove those with `remove: true`, renew
    certificates that are due, and upgrade to a newer `version`. They restart
    members one at a time, and only if needed. With one or two members a
    restart makes the cluster unavailable, so you must type the cluster's name.

    Example: `etcdctl-remote deploy`
    """

    @Deferred  # imports the operation while the SSH logins wait for the network
    def operation() -> Operation:
        if replace:
            from ..features.reinstall.reinstall import reinstall

            return reinstall
        from ..features.converge.converge import converge

        return converge

    on_success = (
        "every member is healthy. Next: `health`, `status`; `certs.backup` saves a copy of the certs folder"
    )
    policy = dataclasses.replace(DEPLOY, unshared=unshared, replaces_other=replace)
    run_and_report(policy, operation, flags, on_success, journal_flags={"replace": True} if replace else None)


@command
def start(
    context: Context,
    inventory: str = "",
    output: str = "text",
    confirm: str = "",
    allow: list[str] = [],  # noqa: B006 (Invoke reads the default as "repeatable")
    yes: bool = False,
    dry_run: bool = False,
) -> None:
    """Start all stopped members.

    A member that has lost its data is never started, and the task then fails.
    Unreachable hosts are skipped if a majority of the hosts is reachable.
    Also finishes an interrupted restore, recovery or undo.

    Example: `etcdctl-remote start`
    """
    from ..features.deploy.start_stop import start as operation

    flags = ChangeFlags(inventory, output, yes, dry_run, confirm, allow)
    run_and_report(START, operation, flags, "every started member is healthy")


@command
def stop(
    context: Context,
    inventory: str = "",
    output: str = "text",
    confirm: str = "",
    allow: list[str] = [],  # noqa: B006 (Invoke reads the default as "repeatable")
    yes: bool = False,
    dry_run: bool = False,
) -> None:
    """Stop all members.

    Everything that needs etcd stops working until you run `start`. No data is
    lost. A host that reboots starts its member again. You must type the
    cluster's name; --yes is not enough.

    Example: `etcdctl-remote stop`
    """
    from ..features.deploy.start_stop import stop as operation

    flags = ChangeFlags(inventory, output, yes, dry_run, confirm, allow)
    run_and_report(_STOP, operation, flags, "every member is stopped. Next: `start`")


@changing
@helps(node="restart only this node; can be repeated (default: all nodes)")
def restart(
    context: Context,
    flags: ChangeFlags,
    node: list[str] = [],  # noqa: B006 (Invoke reads the default as "repeatable")
) -> None:
    """Restart the members one at a time.

    The leader transfers leadership and restarts last. A safety check runs
    before each restart. With one or two members the cluster is unavailable
    meanwhile, so you must type the cluster's name. After an interrupted run,
    the next run restarts every member again; use --node to restart only the
    rest. If no member serves, the members restart together.

    Example: `etcdctl-remote restart --node n2`
    """
    from ..desired.inventory.reader import load, refuse_unknown

    @Deferred
    def operation() -> Operation:
        from ..features.deploy.restart import restart

        return functools.partial(restart, nodes=node)

    refuse_unknown(node, load(choose_inventory(flags.inventory)))
    on_success = "every restarted member is healthy"
    policy = upkeep_policy("restart", Ending.of("restart", node=node))
    run_and_report(policy, operation, flags, on_success, journal_flags={"node": node})


@command
@helps(
    delete_data="permanently delete the data, its older copies and the timer's backups (default: move the data aside)",
    undo="bring the destroyed cluster back, from the data that was moved aside",
    date="with --undo: which destroy, as in the names of that data (default: the last)",
)
def destroy(
    context: Context,
    inventory: str = "",
    output: str = "text",
    confirm: str = "",
    allow: list[str] = [],  # noqa: B006 (Invoke reads the default as "repeatable")
    delete_data: bool = False,
    undo: bool = False,
    date: str = "",
    outdated: bool = False,
    yes: bool = False,
    dry_run: bool = False,
) -> None:
    """Stop the cluster and remove it from its hosts.

    Removes what `deploy` installed. Each data directory is moved aside, with
    the date in its new name, unless you give --delete-data. You must type the
    cluster's name; --yes is not enough. To leave out members that the
    inventory lacks, add --outdated.

    Example: `etcdctl-remote destroy`
    """
    flags = ChangeFlags(inventory, output, yes, dry_run, confirm, allow)
    if (undo and delete_data) or (date and not undo):
        raise UsageError("--undo cannot be used with --delete-data, and --date needs --undo")
    if undo:
        _undo_destroy(flags, date, outdated=outdated)
    else:
        _remove_cluster(flags, delete_data=delete_data, outdated=outdated)


def _remove_cluster(flags: ChangeFlags, *, delete_data: bool, outdated: bool) -> None:
    from ..features.deploy.destroy import destroy

    ending = Ending.of("destroy", delete_data=delete_data)
    policy = dataclasses.replace(
        _destroy_policy(outdated=outdated),
        writes_units=False,
        clients=None,
        keeps_schedule=False,
        ending=ending,
    )
    operation = functools.partial(destroy, delete_data=delete_data, outdated=outdated)
    undo_hint = "" if delete_data else "; `destroy --undo` brings it back"
    on_success = f"the cluster is removed from its hosts{undo_hint}"
    run_and_report(policy, operation, flags, on_success, journal_flags={"delete_data": delete_data})


def _undo_destroy(flags: ChangeFlags, date: str, *, outdated: bool) -> None:
    from ..features.deploy.undo_destroy import undo_destroy

    policy = dataclasses.replace(_destroy_policy(outdated=outdated), ending=BY_DEPLOY)
    operation = functools.partial(undo_destroy, date=date)
    on_success = "the cluster runs with its data again. Next: `health`"
    run_and_report(policy, operation, flags, on_success, journal_flags={"undo": True})


def _destroy_policy(*, outdated: bool) -> TaskPolicy:
    """Describe `destroy` and its undo. `outdated` lets it run although a colleague's folder has newer changes."""
    rebuild = rebuild_policy("destroy", outdated=outdated)
    return dataclasses.replace(rebuild, unshared=True, during_adoption=False, ends_rebuild=False)
