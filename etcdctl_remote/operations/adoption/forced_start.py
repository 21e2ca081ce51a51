"""Refuse while an old unit would start with `force-new-cluster`: an undo or a failed takeover starts that unit."""

from __future__ import annotations

from collections.abc import Iterable

from ... import scripts
from ...desired.layout import Layout
from ...errors import Refused, unchanged
from ...observed.diagnosis.overrides import NEVER
from ...observed.state import ClusterState
from ...remote.fleet import Fleet
from ...remote.host import Command, Host
from ...values import untrusted
from ...values.codes import Coded
from . import state
from .survey import Found


def forced_start(host: Host, unit: str, files: Iterable[str]) -> str:
    """Search these files and the unit's drop-ins. Return a sentence if one has the setting."""
    paths = (f"{Layout.UNITS}/{unit}.d", f"/run/systemd/system/{unit}.d", *files)
    command = Command(scripts.load("adoption/forced"), paths, about="read the old settings", writes=False)
    found = set(host.run(command).text.splitlines())
    unread = {file for file in found if ".service.d/" in file and not file.endswith(".conf")}
    named = untrusted.line(" and ".join(sorted(found - unread)))
    return named and f"{named} sets force-new-cluster, which {NEVER['force-new-cluster']}"


def refuse_forced_start(fleet: Fleet, now: ClusterState, found: Found) -> None:
    """Search the files of each old installation: those in use, or else those in its record."""

    def search(host: Host) -> str:
        if old := found.get(host.name):
            return forced_start(host, old.unit, old.files())
        seen = now.hosts[host.name]
        files = (f"{Layout.ADOPTION}/units", *state.text(seen, Layout.OBSOLETE).split())
        return state.old_unit(seen) and forced_start(host, state.old_unit(seen), files)

    answers = fleet.each(search, tuple(now.hosts), doing="read the old settings")
    if forced := {name: said for name, said in answers.items() if said}:
        said = Coded("needs-repair", f"the old unit of {', '.join(forced)} must not be started")
        raise unchanged(Refused(said, "remove that setting, then run the task again", forced))
