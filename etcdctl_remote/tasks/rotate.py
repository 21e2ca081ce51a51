"""The task that renews certificates and replaces CAs."""

from __future__ import annotations

import functools
from typing import TYPE_CHECKING

from invoke.context import Context

from ..errors import UsageError, collecting, refuse_mistakes
from .flags import helps, inventory_path
from .running import ChangeFlags, change, changing

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from ..operations.certificates.replace_ca import Task
    from ..pki.generation import Due


@changing
@helps(
    only="server, peer, client; several with commas between",
    node="only this node; repeatable",
    within="renew what ends within this time, 30d say (default: a third of its life is left)",
    force="renew even what is fine",
    if_needed="say nothing where nothing is due: for cron",
    back="put the certificates before the current ones in force again",
    ca="replace the CAs: trust both, leaves from the new, trust the new only",
    ca_only="replace only the CA of client or peer",
    pause_before_leaves="with --ca: stop once both are trusted, for clients to take the bundle",
    pause_before_drop="with --ca: stop before the old CA is dropped, for clients to move",
    confirm="the cluster's name: where a CA has expired all members restart together",
)
def rotate_certs(
    context: Context,
    asked: ChangeFlags,
    only: str = "",
    node: list[str] = [],  # noqa: B006 (Invoke reads the default as "repeatable")
    within: str | None = None,
    force: bool = False,
    if_needed: bool = False,
    back: bool = False,
    ca: bool = False,
    ca_only: str = "",
    pause_before_leaves: bool = False,
    pause_before_drop: bool = False,
) -> None:
    """Renew what is due, without a restart; --ca replaces the CA itself, in two rolling restarts."""
    from ..operations.certificates.replace_ca import replace_ca
    from ..operations.certificates.roll_back import roll_back
    from ..operations.certificates.rotate import rotate

    replaces = ca or bool(ca_only)
    for_leaves = {"--only": only, "--node": node, "--within": within is not None, "--force": force}
    for_leaves |= {"--if-needed": if_needed, "--back": back}
    pauses = {"--pause-before-leaves": pause_before_leaves, "--pause-before-drop": pause_before_drop}
    for_cas = {"--ca": replaces, **pauses}
    wrong = [*_apart(for_leaves, for_cas), *_wrong_values(only, within, ca_only)]
    refuse_mistakes([*wrong, *_strange(asked.inventory, node, ca_only)])
    if replaces:
        task = _replacement(ca_only, leaves=pause_before_leaves, drop=pause_before_drop)
        run = functools.partial(replace_ca, task=task)
        change("rotate-certs", run, asked, "done", noted={"ca": ca_only or "all", "pause": task.pause})
        return
    renew = functools.partial(rotate, due=_due(only, node, within, force=force))
    noted = {"only": only, "node": node, "within": within, "force": force, "back": back}
    change(
        "rotate-certs",
        roll_back if back else renew,
        asked,
        "done",
        partial=True,
        noted=noted,
        quiet=if_needed,
    )


def _due(only: str, nodes: list[str], within: str | None, *, force: bool) -> Due:
    """Say which leaves are looked at."""
    from ..desired.inventory.durations import parse_duration
    from ..pki.generation import Due
    from ..pki.profiles import Kind

    words = _words(only)
    kinds = tuple(kind for kind in Kind if not words or kind.value in words)
    return Due(
        parse_duration(within, "--within") if within is not None else None, kinds, nodes or None, force
    )


def _replacement(ca_only: str, *, leaves: bool, drop: bool) -> Task:
    """Say which CAs are replaced, and where that stops."""
    from ..operations.certificates.replace_ca import Pause, Task
    from ..pki.rotation import BOTH

    pause: Pause = "before-leaves" if leaves else "before-drop" if drop else ""
    return Task(frozenset(which for which in BOTH if ca_only in ("", which)), pause)


def _words(only: str) -> list[str]:
    return [word.strip() for word in only.split(",")] if only else []


def _wrong_values(only: str, within: str | None, ca_only: str) -> list[UsageError]:
    from ..desired.inventory.durations import parse_duration
    from ..pki.profiles import Kind
    from ..pki.rotation import BOTH

    wrong: list[UsageError] = []
    if within is not None:
        with collecting(wrong):
            parse_duration(within, "--within")
    known = [kind.value for kind in Kind]
    if unknown := [word for word in _words(only) if word not in known]:
        wrong.append(UsageError(f"--only {', '.join(unknown)}", f"of: {', '.join(known)}"))
    if ca_only and ca_only not in BOTH:
        wrong.append(UsageError(f"--ca-only {ca_only}", "client or peer"))
    return wrong


def _strange(inventory: str, nodes: list[str], ca_only: str) -> list[UsageError]:
    """Hold the flags against the inventory, before any host is asked."""
    from ..desired.inventory.reader import load
    from ..operations.certificates.replace_ca import refuse_shared
    from ..operations.certificates.rotate import refuse_unknown
    from ..pki.rotation import BOTH

    wrong: list[UsageError] = []
    with collecting(wrong):
        cluster = load(inventory_path(inventory))
        with collecting(wrong):
            refuse_unknown(nodes, cluster)
        refuse_shared(cluster, [which for which in BOTH if ca_only == which] or BOTH)
    return wrong


def _apart(leaves: Mapping[str, object], authorities: Mapping[str, object]) -> Iterator[UsageError]:
    """Tell of flags for leaves beside flags for CAs (new CAs renew every leaf), and of others that don't go together."""
    here = [flag for flag, value in leaves.items() if value]
    there = [flag for flag, value in authorities.items() if value]
    others = [flag for flag in here if flag != "--back"]
    if here and there:
        yield UsageError(
            f"{' '.join(here)} beside {' '.join(there)}",
            "a replacement of the CA renews every leaf: leave out one of the two",
        )
    if there and not authorities["--ca"]:
        yield UsageError(
            f"{' '.join(there)} without --ca", "give --ca as well: a pause belongs to a replacement"
        )
    if others != here and others:
        yield UsageError(
            f"--back beside {' '.join(others)}", "--back takes the whole state before: leave out the others"
        )
    if authorities["--pause-before-leaves"] and authorities["--pause-before-drop"]:
        yield UsageError(
            "--pause-before-leaves and --pause-before-drop at once",
            "the first pause comes first: give one, and the other when you go on",
        )


TASKS = (rotate_certs,)
