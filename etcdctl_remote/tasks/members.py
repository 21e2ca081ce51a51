"""The tasks that list, add, remove and move members. Each first checks its flags (`arguments`), and then connects."""

import functools
from dataclasses import replace

from invoke.context import Context
from invoke.exceptions import Exit

from ..engine.session.task_policy import ClientUpdate, TaskPolicy, upkeep_policy
from ..values.ending import Ending
from .runner.flags import choose_inventory, command, helps, name_or_node
from .runner.running import ChangeFlags, changing, look, run_and_report, screen


def _member_change(task: str, ending: Ending, leaving: str = "") -> TaskPolicy:
    """Describe a change of the member list. `leaving` is a removed node, which clients must no longer use."""
    return TaskPolicy(
        task,
        needs_all_hosts=False,
        changes_members=True,
        clients=ClientUpdate(leaving=leaving),
        ending=ending,
    )


@command
def members(context: Context, inventory: str = "", output: str = "text") -> None:
    """List the members and compare them with the inventory.

    Also lists nodes that are not members, and names the task that fixes each
    difference. Changes nothing. Exits 1 if no quorum confirms the member list.

    Example: `etcdctl-remote members`
    """
    from ..features.members.members import members as operation
    from ..features.members.views import members_document, members_table

    report = look("members", operation, inventory, output)
    screen(output).result(members_table(report), members_document(report))
    if not report.known:
        raise Exit(code=1)


@changing
@helps(to="the node that becomes the leader (default: the most up-to-date follower)")
def move_leader(context: Context, flags: ChangeFlags, to: str = "") -> None:
    """Transfer leadership to another member.

    Writes wait for one election, usually less than a second.

    Example: `etcdctl-remote move-leader --to n2`
    """
    from ..features.members import arguments
    from ..features.members.move_leader import move_leader as operation

    arguments.refuse_unknown_names(choose_inventory(flags.inventory), to)
    transfer = functools.partial(operation, to=to)
    on_success = f"{to or 'another member'} is the leader"
    # `repairs_data`: the task can be one step in repairing a member's data, so members may still differ after it.
    policy = replace(upkeep_policy("move-leader"), repairs_data=True)
    run_and_report(policy, transfer, flags, on_success, journal_flags={"to": to})


@changing
@name_or_node
@helps(name="add only this node; can be repeated (default: all nodes of the inventory that are not members)")
def add_node(
    context: Context,
    flags: ChangeFlags,
    name: list[str] = [],  # noqa: B006 (Invoke reads the default as "repeatable")
) -> None:
    """Add new nodes of the inventory to the cluster.

    Add the nodes to the inventory first. Each node joins as a learner, and is
    promoted to voter when it has caught up. Running members are not restarted.
    If the task is interrupted, run the task again.

    Example: `etcdctl-remote add-node --name n4`
    """
    from ..features.members import arguments
    from ..features.members.add import add_node as operation

    arguments.refuse_unknown_names(choose_inventory(flags.inventory), *name)
    add_members = functools.partial(operation, named=tuple(dict.fromkeys(name)))
    on_success = "every new member is a healthy voter, confirmed by a majority. Next: `members`"
    policy = _member_change("add-node", Ending.of("add-node", name=name))
    run_and_report(policy, add_members, flags, on_success, journal_flags={"name": name})


@changing
@name_or_node
@helps(name="the learner's node (default: the current learner)")
def promote(context: Context, flags: ChangeFlags, name: str = "") -> None:
    """Promote a learner to voter.

    `add-node` does this itself; use this task for a learner that was added by
    hand or left by an interrupted run. etcd refuses a learner that has not
    caught up, and no flag overrides that.

    Example: `etcdctl-remote promote --name n4`
    """
    from ..features.members import arguments
    from ..features.members.promote import promote as operation

    arguments.refuse_unknown_names(choose_inventory(flags.inventory), name)
    promote_learner = functools.partial(operation, name=name)
    policy = replace(_member_change("promote", Ending.of("add-node", name=name)), writes_units=False)
    run_and_report(policy, promote_learner, flags, "the member is a voter", journal_flags={"name": name})


@changing
@name_or_node
@helps(name="the node to remove; for a member that is not in the inventory, its name or hex id (required)")
def remove_node(context: Context, flags: ChangeFlags, name: str = "") -> None:
    """Remove a member from the cluster.

    Removes the member from the member list, from its host (if reachable) and
    from the inventory. Its data is moved aside. If no spare member would be
    left, one more failure stops the cluster, so you must type the cluster's
    name.

    Example: `etcdctl-remote remove-node --name n3`
    """
    from ..features.members import arguments
    from ..features.members.remove import remove_node as operation

    arguments.remove_node(choose_inventory(flags.inventory), name)  # checks the flags
    remove_member = functools.partial(operation, name=name)
    on_success = "the member is removed from the cluster, confirmed by a majority"
    ending = Ending.of("remove-node", name=name)
    policy = replace(
        _member_change("remove-node", ending, leaving=name), writes_units=False, repairs_data=True
    )
    run_and_report(policy, remove_member, flags, on_success, journal_flags={"name": name})


@changing
@name_or_node
@helps(
    name="the node whose member is replaced (required)",
    with_="the node that replaces it; must be in the inventory (default: the same node)",
)
def replace_node(context: Context, flags: ChangeFlags, name: str = "", with_: str = "") -> None:
    """Replace a member that lost its data or its host.

    Without --with, the member is removed and joins again on the same host with
    empty data. With --with, another node joins instead, and the old node is
    removed from the inventory. Old data is moved aside. The cluster must have
    a quorum; if the quorum is lost permanently, use `recover`.

    Example: `etcdctl-remote replace-node --name n3 --with n4`
    """
    from ..features.members import arguments
    from ..features.members.replace import replace_node as operation

    arguments.replace_node(choose_inventory(flags.inventory), name, with_)  # checks the flags
    replace_member = functools.partial(operation, old=name, new=with_ or name)
    journal_flags = {"name": name, "with": with_}
    on_success = "the new member is a healthy voter, confirmed by a majority"
    leaving = name if with_ not in ("", name) else ""  # a node that replaces itself stays in the inventory
    ending = Ending.of("replace-node", name=name, with_=leaving and with_)
    policy = replace(
        _member_change("replace-node", ending, leaving=leaving),
        during_adoption=not leaving,
        repairs_data=True,
    )
    run_and_report(policy, replace_member, flags, on_success, journal_flags=journal_flags)


@changing
@name_or_node
@helps(
    name="move only this node (default: all members whose address differs from the inventory)",
    address="with --name: the node's new IP address, also written to the inventory (default: from the inventory)",
)
def readdress(context: Context, flags: ChangeFlags, name: str = "", address: str = "") -> None:
    """Move members to new addresses.

    Change the addresses in the inventory first, or give --name and --address.
    Members move one at a time. If the old addresses are gone and the members
    cannot reach each other, all move together; you must then type the
    cluster's name. All data is kept. Applications need the new endpoints.

    Example: `etcdctl-remote readdress --name n2 --address 10.0.1.12`
    """
    from ..features.members import arguments
    from ..features.members.readdress import readdress as operation
    from ..features.recovery.hints import hint_on_lost_host

    arguments.readdress(choose_inventory(flags.inventory), name, address)  # checks the flags
    move_members = functools.partial(operation, name=name, address=address)
    journal_flags = {"name": name, "address": address}
    on_success = (
        "every moved member is healthy at its new address and connected to the others. "
        "Next: give the new endpoints to applications that are not under `clients`"
    )
    ending = Ending.of("readdress", name=name, address=address)
    policy = TaskPolicy("readdress", ends_rebuild=True, ending=ending)  # moving all together is a rebuild
    with hint_on_lost_host("readdress", choose_inventory(flags.inventory)):
        run_and_report(policy, move_members, flags, on_success, journal_flags=journal_flags)
