"""Find why a member is down from its unit and log alone. Each rule gives (symptom, fix), and the first match wins. Pure."""

from __future__ import annotations

import posixpath

from ....desired.host.unit_template import with_edit_as_suspect
from ....observed.basis import Basis
from ....observed.diagnosis.next_start import Obstacle
from ....observed.diagnosis.remedies import Remedy, wording_on
from ....observed.diagnosis.start_obstacles import fails_to_start
from . import unit_options
from .clues import concerned_options, is_deployed, is_ours, restricting_option
from .gather import HostEvidence
from .unit_options import UnitOption

_NEVER_READY = ("forking", "dbus", "oneshot")
"""The service types with which systemd waits for something that etcd never does."""


def cause_in(member: HostEvidence) -> Obstacle | None:
    rules = (_systemd_cannot_run_etcd, _wrong_type, _closed_path, _own_network)
    cause = next(filter(None, (rule(member) for rule in rules)), None)
    if cause is None:
        return None
    symptom, fix = cause
    then = wording_on(member.observed).say(Remedy.AFTER_EDIT, member.node)
    return Obstacle(symptom, f"{fix}, then {then}", Basis.SEEN)


def doubts_account(member: HostEvidence) -> bool:
    """Whether systemd fails on a user or group that may be a typo: `deploy` did not write it, or the unit was edited."""
    concerned = unit_options.in_messages(member.options, member.log.systemd)
    accounts = unit_options.with_names(concerned, ("User", "*Group*"))
    is_edited = member.unit.get("NeedDaemonReload") == "yes"
    return any(is_edited or not is_ours(member, option) for option in accounts)


def _systemd_cannot_run_etcd(member: HostEvidence) -> tuple[str, str] | None:
    if not member.log.could_not_run:
        return None
    options = concerned_options(member)
    fix = "mend what systemd names"
    if 0 < len(options) <= 2 and not any(is_ours(member, option) for option in options):
        fix += f", or correct {' or '.join(f'{option.name} in {option.place}' for option in options)}"
    if member.unit.get("NeedDaemonReload") == "yes":
        fix = "check that the last edit of the unit mends what systemd names"
    return "systemd cannot run etcd", with_edit_as_suspect(fix) if is_deployed(member) else fix


def _wrong_type(member: HostEvidence) -> tuple[str, str] | None:
    for option in unit_options.with_names(member.options, ("Type",)):
        if option.value in _NEVER_READY and (
            member.is_database_open or member.unit.get("Result") == "timeout"
        ):
            symptom = f"with {option}, systemd never counts etcd as started, and stops it after a timeout"
            return symptom, f"set Type=notify in {option.place}"
    return None


def _own_network(member: HostEvidence) -> tuple[str, str] | None:
    for option in unit_options.with_names(member.options, ("PrivateNetwork",)):
        if option.value in ("yes", "true", "on", "1") and "bind: " in " ".join(member.log.etcd):
            return "systemd hides the host's network from etcd", f"remove {option.name} from {option.place}"
    return None


def _closed_path(member: HostEvidence) -> tuple[str, str] | None:
    if not fails_to_start(member.observed):
        return None
    for logged in member.paths:  # the paths that the log names
        option = None if logged.read_only_mount else restricting_option(member, logged.path)
        if option:
            return _describe_restriction(member, logged.path, option)
        if logged.is_closed and "permission denied" in " ".join(member.log.etcd):
            return f"etcd's user cannot enter {logged.entry}", "give that user access to this folder"
    return None


def _describe_restriction(member: HostEvidence, path: str, option: UnitOption) -> tuple[str, str]:
    data = member.observed.installed.data if member.observed.installed else path
    is_in_data = f"{path}/".startswith(f"{data}/")
    place = "the data directory" if is_in_data else path
    if option.name not in ("ProtectSystem", "ReadOnlyPaths"):
        return f"systemd hides {place} from etcd", f"correct {option.name} in {option.place}"
    folder = data if is_in_data else posixpath.dirname(path)
    fix = f"add ReadWritePaths={folder} to {option.file}"
    if folder in unit_options.paths_of(option):
        fix = f"take {folder} out of {option.name} in {option.place}"
    return f"systemd makes {place} read-only for etcd", fix
