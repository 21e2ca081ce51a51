"""Find why a member is down from its unit and log alone. Each rule gives (symptom, fix), and the first match wins. Pure."""

import posixpath
from collections.abc import Iterable, Iterator

from ....desired.host.unit_template import with_edit_as_suspect
from ....observed.diagnosis.data_loss import describe_damage
from ....observed.diagnosis.log_patterns import Topic
from ....observed.diagnosis.remedies import wording_on
from ....observed.diagnosis.start_obstacles import fails_to_start
from ....observed.state import ClusterState
from ....values import untrusted
from ....values.finding import Finding, Layer, consequences
from ....values.fix import NO_FIX, by_hand, run, when
from ....values.quantities import join_words
from . import unit_options
from .clues import concerned_options, describe_place, is_denied, is_deployed, is_ours, restricting_option
from .gather import HostEvidence, NamedPath
from .unit_options import UnitOption

_SYMPTOMS = ("unhealthy", "needs-repair", "never-started", "told-to-stop", "no-cause-found")
"""The codes of what only follows if systemd cannot run a node's etcd."""
_NEVER_READY = ("forking", "dbus", "oneshot")
"""The service types with which systemd waits for something that etcd never does."""


def cause_in(member: HostEvidence) -> Finding | None:
    """Each fix ends with a start, so there is none for a member whose settings or damaged data forbid that."""
    if member.observed.overrides or describe_damage(member.observed):
        return None
    rules = (_systemd_cannot_run_etcd, _wrong_type, _closed_path, _own_network, _rejected_variable)
    cause = next(filter(None, (rule(member) for rule in rules)), None)
    if cause is None:
        return None
    symptom, fix = cause
    then_start = by_hand(fix).then(wording_on(member.observed).start_edited(member.node)) if fix else NO_FIX
    if member.log.could_not_run and is_deployed(member):
        then_start = with_edit_as_suspect(then_start)
    finding = Finding(
        "unhealthy",
        symptom,
        then_start,
        layer=Layer.SYSTEMD,
        explains=consequences([member.node], *_SYMPTOMS),
        yields_to=consequences([member.node] if _is_as_deployed(member) else [], "needs-repair"),
    )
    return finding.on(member.node)


def stored_alarms(state: ClusterState, members: Iterable[HostEvidence]) -> Iterator[Finding]:
    """Name NOSPACE while no quorum can be asked. Beside a quorum, a stopped member's alarm may be out of date."""
    if not state.may_have_quorum and (full := [member.node for member in members if member.has_nospace]):
        problem = f"the database of {join_words(full)} has the alarm NOSPACE: the cluster will reject writes"
        yield Finding(
            "alarm", problem, when("once it has a quorum", run("alarms.resolve")), layer=Layer.WARNING
        )


def _is_as_deployed(member: HostEvidence) -> bool:
    """Whether this is our installation, and systemd does not fail on a user or group that may be a typo in an edit."""
    concerned = unit_options.in_messages(member.options, member.log.systemd)
    accounts = unit_options.with_names(concerned, ("User", "*Group*"))
    is_edited = member.unit.get("NeedDaemonReload") == "yes"
    return is_deployed(member) and not any(is_edited or not is_ours(member, option) for option in accounts)


def _systemd_cannot_run_etcd(member: HostEvidence) -> tuple[str, str] | None:
    failure = member.observed.failure
    is_known_message = failure and failure.kind and _is_as_deployed(member)  # `log_patterns.py` has its fix
    if is_known_message or not member.log.could_not_run:
        return None
    concerned = concerned_options(member)
    options = [option for option in concerned if not is_ours(member, option)] or concerned
    fix = ""
    if member.unit.get("NeedDaemonReload") == "yes":
        fix = "check the last edit of the unit, which systemd has not loaded"
    elif {option.name for option in options} == {"ExecStart"} and is_denied(member):
        fix = f"let etcd's user execute {member.paths[0].path if member.paths else 'the program'}"
    elif 0 < len(options) <= 2:
        fix = f"correct {', or '.join(describe_place(member, option, option.place) for option in options)}"
    return "systemd cannot run etcd", fix


def _wrong_type(member: HostEvidence) -> tuple[str, str] | None:
    for option in unit_options.with_names(member.options, ("Type",)):
        if option.value in _NEVER_READY and (
            member.is_database_open or member.unit.get("Result") == "timeout"
        ):
            symptom = f"with {option}, systemd never counts etcd as started, and stops it after a timeout"
            return symptom, f"set Type=notify in {option.place}"
    return None


def _rejected_variable(member: HostEvidence) -> tuple[str, str] | None:
    """Our unit gives etcd only flags, so a variable that etcd rejects is from a drop-in."""
    failure = member.observed.failure
    if not (is_deployed(member) and failure and failure.ended and failure.kind is Topic.SETTINGS):
        return None
    for option in unit_options.with_names(member.options, ("Environment",)):
        variable, _ = untrusted.name_and_value(option.value)
        if (
            variable.startswith("ETCD_")
            and variable in " ".join(failure.lines)
            and not is_ours(member, option)
        ):
            return failure.means, f"correct or remove {variable} in {option.place}"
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
            return f"etcd's user cannot enter {logged.entry}", _advise_access(member, logged)
    return None


def _advise_access(member: HostEvidence, closed: NamedPath) -> str:
    """A folder of a third account may be right, and the unit's user wrong."""
    fix = f"give that user access to {closed.entry}"
    owner, _, _ = closed.owner.partition(":")
    for user in unit_options.with_names(member.options, ("User",)):
        if owner not in ("root", user.value) and not is_ours(member, user):
            return f"correct User in {user.place} if etcd is to run as {owner}, or else {fix}"
    return fix


def _describe_restriction(member: HostEvidence, path: str, option: UnitOption) -> tuple[str, str]:
    data = member.observed.installed.data if member.observed.installed else path
    is_in_data = f"{path}/".startswith(f"{data}/")
    place = "the data directory" if is_in_data else path
    if option.name not in ("ProtectSystem", "ReadOnlyPaths"):
        return f"systemd hides {place} from etcd", f"correct {option.name} in {option.place}"
    folder = data if is_in_data else posixpath.dirname(path)
    fix = f"add ReadWritePaths={folder} to {option.file}, or remove {option.name}"
    if folder in unit_options.paths_of(option):
        fix = f"take {folder} out of {option.name} in {option.place}"
    return f"systemd makes {place} read-only for etcd", fix
