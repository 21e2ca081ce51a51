"""The task that renews certificates and replaces CAs."""

from __future__ import annotations

import functools
from dataclasses import replace
from typing import TYPE_CHECKING

from invoke.context import Context

from ..errors import UsageError
from .flags import helps, inventory_path
from .running import Asked, change, changing

if TYPE_CHECKING:
    from collections.abc import Mapping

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
    asked: Asked,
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
    for_leaves |= {"--if-needed": if_needed}
    pauses = {"--pause-before-leaves": pause_before_leaves, "--pause-before-drop": pause_before_drop}
    _refuse_mixed(for_leaves, {"--back": back}, {"--ca": replaces, **pauses})
    if replaces:
        task = _replacement(asked, ca_only, leaves=pause_before_leaves, drop=pause_before_drop)
        run = functools.partial(replace_ca, task=task)
        change("rotate-certs", run, asked, "done", noted={"ca": ca_only or "all", "pause": task.pause})
        return
    if pause_before_leaves or pause_before_drop:
        raise UsageError("a pause without --ca", "give --ca as well: a pause belongs to a replacement")
    due = _due(asked, only, node, within)
    renew = roll_back if back else functools.partial(rotate, due=replace(due, force=force))
    noted = {"only": only, "node": node, "within": within, "force": force, "back": back}
    change("rotate-certs", renew, asked, "done", partial=True, noted=noted, quiet=if_needed)


def _refuse_mixed(*groups: Mapping[str, object]) -> None:
    """Refuse flags of more than one group: a run renews leaves, or goes back, or replaces CAs."""
    given = [" ".join(flag for flag, value in group.items() if value) for group in groups]
    if len(mixed := list(filter(None, given))) > 1:
        raise UsageError(
            " beside ".join(mixed), "a run renews leaves, goes --back, or replaces CAs: give the flags of one"
        )


def _due(asked: Asked, only: str, nodes: list[str], within: str | None) -> Due:
    """Read the flags that say which leaves are looked at."""
    from ..desired.inventory.durations import parse_duration
    from ..desired.inventory.reader import load
    from ..operations.certificates.rotate import refuse_unknown
    from ..pki.generation import Due
    from ..pki.profiles import Kind

    known = [kind.value for kind in Kind]
    words = [word.strip() for word in only.split(",")] if only else known
    if unknown := [word for word in words if word not in known]:
        raise UsageError(f"--only {', '.join(unknown)}", f"of: {', '.join(known)}")
    window = parse_duration(within, "--within") if within is not None else None
    refuse_unknown(nodes, load(inventory_path(asked.inventory)))
    return Due(window, tuple(kind for kind in Kind if kind.value in words), nodes or None)


def _replacement(asked: Asked, ca_only: str, *, leaves: bool, drop: bool) -> Task:
    """Read the flags that say which CAs are replaced, and where that stops."""
    from ..desired.inventory.reader import load
    from ..operations.certificates.replace_ca import Pause, Task, refuse_shared
    from ..pki.rotation import BOTH

    if ca_only and ca_only not in BOTH:
        raise UsageError(f"--ca-only {ca_only}", "client or peer")
    if leaves and drop:
        raise UsageError(
            "--pause-before-leaves and --pause-before-drop at once",
            "the first pause comes first: give one, and the other when you go on",
        )
    which = frozenset(each for each in BOTH if ca_only in ("", each))
    refuse_shared(load(inventory_path(asked.inventory)), which)
    pause: Pause = "before-leaves" if leaves else "before-drop" if drop else ""
    return Task(which, pause)


TASKS = (rotate_certs,)
