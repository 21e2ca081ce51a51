"""What earlier days left behind: data that was moved aside, backups of a cluster that is gone."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping

from ... import scripts
from ...desired.inventory.model import ClusterSpec
from ...desired.inventory.places import is_address
from ...errors import Failed, Problem
from ...plan.steps.node import ASIDE
from ...quantities import size
from ...remote.host import Command, Host
from ...untrusted import digits

WEEK = 7
"""Days for which data that was moved aside is not spoken of: until then somebody may want it back."""


_OURS = re.compile(rf"/(?:{ASIDE}\.[\w-]+|restored|restored\.new)$")
"""How tasks name such directories: others are no words for a command."""


def look(host: Host, places: tuple[str, ...], days: int = WEEK) -> dict[str, int]:
    """Say what has lain beside a member's data in these directories for so many days: bytes by path."""
    about = f"look for what was moved aside in {places[0]}"
    text = host.run(
        Command(scripts.load("data/old_leftovers"), (str(days), *places), about=about, writes=False)
    ).text
    try:
        lines = (line.split("\t") for line in text.splitlines())
        found = {path: digits(kilobytes) << 10 for kilobytes, path in lines}
    except ValueError as error:
        raise Failed(f"{host.name}: {about}: it was not understood: {text[:200]!r}") from error
    return {
        path: taken
        for path, taken in found.items()
        if path.rpartition("/")[0] in places and _OURS.search(path)
    }


def advise(found: Mapping[str, Mapping[str, int]]) -> Iterator[str]:
    """Say on which nodes how much room is taken, by data that nobody uses, and how one gets it back.

    By name, as what was moved aside this week lies beside it.
    """
    places: dict[tuple[bool, tuple[str, ...]], dict[str, int]] = {}
    for node, there in found.items():
        for moved in (True, False):
            paths = tuple(sorted(path for path in there if (f"/{ASIDE}." in path) is moved))
            if paths:
                places.setdefault((moved, paths), {})[node] = sum(there[path] for path in paths)
    for (moved, paths), taken_by in places.items():
        each = ", ".join(f"{size(taken)} on {node}" for node, taken in taken_by.items())
        why = "was moved aside" if moved else "was made ready by a restore, and never put in place"
        ends = ", and ends the way back to it" * moved
        yield f"{each}: data that {why} over a week ago. `sudo rm -r {' '.join(paths)}` there makes room{ends}"


def backed_up(cluster: ClusterSpec) -> str:
    """Say that there are backups on this computer of a cluster that is nowhere; empty where there are none."""
    from ...backups.listing import look as list_backups
    from ...backups.open import store_of

    for place in cluster.backup.to:
        if is_address(place):
            continue
        try:
            found = list_backups(store_of(place, cluster.source), cluster.name).manifests
        except Problem:
            continue
        if found:
            return (
                f"{place} has backups of {cluster.name}, the newest of {found[0].taken_at:%Y-%m-%d %H:%M} UTC: "
                "`restore --from latest` brings one back (`backup.list` shows them), `deploy` begins with nothing"
            )
    return ""
