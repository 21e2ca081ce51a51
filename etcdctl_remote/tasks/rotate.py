"""The task that renews certificates and replaces CAs."""

from __future__ import annotations

import functools
from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import TYPE_CHECKING

from invoke.context import Context

from ..desired.inventory.durations import parse_duration
from ..engine.session.task_policy import ClientUpdate, TaskPolicy
from ..errors import UsageError, collect_into, refuse_mistakes
from ..values.ending import BY_DEPLOY, Ending
from .runner.deferred import Deferred
from .runner.flags import choose_inventory, helps
from .runner.running import ChangeFlags, changing, run_and_report

if TYPE_CHECKING:
    from ..operations.certificates.replace_ca import CaRequest
    from ..pki.generation import Due
    from .runner.running import Operation

RENEWAL = TaskPolicy("rotate-certs", needs_all_hosts=False, writes_units=False, keeps_schedule=False)
CA_NAMES = ("client", "peer")
"""The values of --ca-only."""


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
        policy = replace(RENEWAL, unshared=unshared, writes_units=back, clients=clients, ending=ending)
        operation = Deferred(lambda: _renewal(due, back=back))
        journal_flags = {"only": only, "node": node, "within": within, "force": force, "back": back}
        run_and_report(policy, operation, flags, "done", journal_flags=journal_flags, quiet=if_needed)


def _change_passwords(flags: ChangeFlags, *, unshared: bool) -> None:
    from ..operations.clients.part import change_passwords

    clients = ClientUpdate(sets_auth=True, new_passwords=True)
    policy = replace(RENEWAL, unshared=unshared, clients=clients, ending=BY_DEPLOY)
    run_and_report(policy, change_passwords, flags, "done", journal_flags={"passwords": True})


def _replace_cas(flags: ChangeFlags, request: CaRequest, ca_only: str, *, unshared: bool) -> None:
    from ..operations.certificates.replace_ca import replace_ca

    clients = ClientUpdate(new_ca="client" in request.which)
    ending = Ending.of("rotate-certs", ca=not ca_only, ca_only=ca_only)
    policy = TaskPolicy("rotate-certs", clients=clients, unshared=unshared, ending=ending)
    operation = functools.partial(replace_ca, task=request)
    journal_flags = {"ca": ca_only or "all", "pause": request.pause}
    run_and_report(policy, operation, flags, "done", journal_flags=journal_flags)


def _renewal(due: Due, *, back: bool) -> Operation:
    from ..operations.certificates.roll_back import roll_back
    from ..operations.certificates.rotate import rotate

    return roll_back if back else functools.partial(rotate, due=due)


def _due(only: str, nodes: list[str], within: str | None, *, force: bool) -> Due:
    from ..pki.generation import Due
    from ..pki.profiles import Kind

    words = _split_kinds(only)
    kinds = tuple(kind for kind in Kind if not words or kind.value in words)
    window = parse_duration(within, "--within") if within is not None else None
    return Due(within=window, kinds=kinds, only=nodes or None, force=force)


def _ca_request(ca_only: str, *, before_leaves: bool, before_drop: bool) -> CaRequest:
    from ..operations.certificates.replace_ca import CaRequest, Pause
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
