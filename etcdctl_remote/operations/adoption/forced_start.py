"""Refuse while an old unit would start with `force-new-cluster`: an undo or a failed takeover starts that unit."""

from __future__ import annotations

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


def refuse_forced_start(fleet: Fleet, now: ClusterState, found: Found) -> None:
    """Search the files of each old installation: those in use, or else those in its record."""

    def search(host: Host) -> str:
        seen, old = now.hosts[host.name], found.get(host.name)
        unit = old.unit if old else state.old_unit(seen)
        if not unit:
            return ""
        paths = [f"{Layout.UNITS}/{unit}.d", f"/run/systemd/system/{unit}.d"]
        if old:
            units = " ".join((*old.shown("FragmentPath"), *old.shown("DropInPaths"))).split()
            paths += [*units, *old.environment_files(), old.config_file]
        else:
            paths += [f"{Layout.ADOPTION}/units", *state.text(seen, Layout.OBSOLETE).split()]
        command = Command(
            scripts.load("adoption/forced"), tuple(paths), about="read the old settings", writes=False
        )
        files = set(host.run(command).text.splitlines())
        unread = {file for file in files if ".service.d/" in file and not file.endswith(".conf")}
        return untrusted.line(" and ".join(sorted(files - unread)))

    answers = fleet.each(search, tuple(now.hosts), doing="read the old settings")
    effect = NEVER["force-new-cluster"]
    if forced := {
        name: f"{files} sets force-new-cluster, which {effect}" for name, files in answers.items() if files
    }:
        said = Coded("needs-repair", f"the old unit of {', '.join(forced)} must not be started")
        raise unchanged(Refused(said, "remove that setting, then run the task again", forced))
