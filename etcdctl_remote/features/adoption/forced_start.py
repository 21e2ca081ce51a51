"""Refuse while an old unit would start with `force-new-cluster`: an undo or a failed takeover starts that unit."""

from collections.abc import Iterable

from ... import scripts
from ...desired.layout import Layout
from ...errors import Refused
from ...observed.diagnosis.overrides import FORBIDDEN_FLAGS
from ...observed.state import ClusterState
from ...remote.fleet import Fleet
from ...remote.host import Command, Host
from ...values import untrusted
from ...values.codes import Coded
from .host_progress import file_text, old_unit
from .read_hosts import RunningMembers


def find_forced_start(host: Host, unit: str, files: Iterable[str]) -> str:
    """Search these files and the unit's drop-ins. Return a sentence if one sets `force-new-cluster`."""
    paths = (f"{Layout.UNITS}/{unit}.d", f"/run/systemd/system/{unit}.d", *files)
    command = Command(scripts.load("adoption/forced"), paths, about="read the old settings", writes=False)
    matches = set(host.run(command).text.splitlines())
    ignored_by_systemd = {file for file in matches if ".service.d/" in file and not file.endswith(".conf")}
    listed_files = untrusted.line(" and ".join(sorted(matches - ignored_by_systemd)))
    if not listed_files:
        return ""
    return f"{listed_files} sets force-new-cluster, which {FORBIDDEN_FLAGS['force-new-cluster']}"


def refuse_forced_start(fleet: Fleet, state: ClusterState, running: RunningMembers) -> None:
    """Search the files of each old installation: those in use while it runs, or else those kept for `adopt --undo`."""

    def search(host: Host) -> str:
        if old := running.get(host.name):
            return find_forced_start(host, old.unit, old.files())
        host_state = state.hosts[host.name]
        # The saved old units, and the files that only the old unit needs, which `OBSOLETE` lists.
        files = (f"{Layout.ADOPTION}/units", *file_text(host_state, Layout.OBSOLETE).split())
        unit = old_unit(host_state)
        return find_forced_start(host, unit, files) if unit else ""

    answers = fleet.each(search, tuple(state.hosts), doing="read the old settings")
    if forced := {name: message for name, message in answers.items() if message}:
        message = Coded("needs-repair", f"the old unit of {', '.join(forced)} must not be started")
        raise Refused.unchanged(message, "remove that setting, then run the task again", forced)
