"""Rules about a member that does not start. Pure.

etcd logs what it rejects. So, unless a cause is seen directly, the settings that its last error names are blamed.
A value proves nothing: an error about memory or sockets quotes the data directory or an address too.
"""

import re
from dataclasses import replace

from ...desired.etcd import settings
from ...remote.runners import Stoppable
from ...values.basis import Basis
from ...values.finding import Finding, Trait
from ...values.fix import Fix, by_hand
from ..diagnosis.limits import reached_limit
from ..diagnosis.log_patterns import Topic
from . import differences
from .cause import DATA_DIR, at, edit
from .evidence import ConnectionEvidence, MemberFacts
from .identity_rules import STATE_FLAG, former_founders
from .setup import MemberSetup, Port
from .sockets import as_address

_LISTEN_FLAGS = (Port.PEER.listen, Port.CLIENT.listen, "listen-metrics-urls")
_PARAPHRASES = {
    STATE_FLAG: "cannot fetch cluster info",
    "initial-cluster": "member count is unequal|validating peerURLs",
    "max-request-bytes": "request is too large",
    "auto-compaction-retention": "CompactionRetention",
    "cipher-suites": "cipher suite",
    "log-level": "unrecognized level",
}
"""What etcd logs about a setting without naming it or its value."""


def start_cause(evidence: ConnectionEvidence, member: MemberFacts) -> Finding | None:
    """Explain why a member exits, or no longer uses its data."""
    if cause := _moved_data(evidence, member) or former_founders(evidence, member):
        return cause
    if not member.fails_to_start:
        return None
    seen_directly = (
        _low_limit(member) or _taken_port(member) or _absent_address(member) or _not_among_founders(member)
    )
    return (
        seen_directly
        or _unloaded_edit(member)
        or _unknown_flag(member)
        or _rejected_setting(evidence, member)
    )


def _cause(member: MemberFacts, topic: str, problem: str, fix: Fix | str) -> Finding:
    finding = Finding("unhealthy", f"{member.node} does not start: {problem}", edit(member, fix))
    return at(member, topic, finding, Trait.PEER_PORT | Trait.NEEDS_RESTART)


def _moved_data(evidence: ConnectionEvidence, member: MemberFacts) -> Finding | None:
    setup = member.setup
    # Old data elsewhere is a fault only if the member now has no data, or the cluster's revision has fallen.
    if not member.host.former_dir_has_log or (member.has_data and not evidence.revision_fell):
        return None
    place = setup.place("data-dir")
    problem = f"{member.node} has its data in {setup.former_data_dir}, but {place} leads to {setup.flags['data-dir']}"
    fix = by_hand(f"delete nothing, and set {place} to {setup.former_data_dir} again")
    if member.runs:
        stop = (
            setup.runner.advise_stop(member.node)
            if isinstance(setup.runner, Stoppable)
            else by_hand("stop etcd")
        )
        fix = stop.then(fix)
    finding = Finding("wrong-data", problem, fix, basis=Basis.CERTAIN)
    return at(member, DATA_DIR, finding, Trait.PEER_PORT | Trait.NEEDS_RESTART)


def _unloaded_edit(member: MemberFacts) -> Finding | None:
    """Blame an edited unit that systemd has not loaded: etcd's last error is then about the old settings."""
    runner = member.setup.runner
    if not runner.reloads:  # systemd has loaded the unit's present files
        return None
    problem = f'etcd logs "{_last_error(member)}", but systemd has not loaded the edited {runner.service}'
    return _cause(member, "edited", problem, f"check the edit of {runner.service}")


def _last_error(member: MemberFacts) -> str:
    failure = member.observed.failure
    return " ".join(failure.lines) if failure else ""


def _low_limit(member: MemberFacts) -> Finding | None:
    logged = " ".join((_last_error(member), *(complaint.text for complaint in member.complaints)))
    limit = reached_limit(member.observed, member.host.limits, logged)
    return limit and _cause(member, limit.topic, limit.problem, limit.fix)


def _absent_address(member: MemberFacts) -> Finding | None:
    """Blame the URLs to listen on that have a name, or an address which the host lacks."""
    setup = member.setup
    if setup.has_own_network or not re.search(
        "cannot assign requested address|expected IP", _last_error(member)
    ):
        return None
    for flag in _LISTEN_FLAGS:
        for url in setup.urls(flag):
            if not (url.is_local or as_address(url.host) in member.host.addresses):
                problem = f"{setup.place(flag)} has {url.host}, which is no address of its host"
                return _cause(member, flag, problem, f"correct {setup.place(flag)}")
    return None


def _taken_port(member: MemberFacts) -> Finding | None:
    setup = member.setup
    if setup.has_own_network:  # a container's ports are not the host's
        return None
    others = [listener for listener in member.host.listeners or () if not listener.is_etcd]
    for flag in _LISTEN_FLAGS:
        for url in setup.urls(flag):
            for listener in others:
                wanted_address = listener.address if url.is_everywhere else as_address(url.host)
                if listener.takes(wanted_address, url.port):
                    process = f"the process {listener.process}" if listener.process else "another process"
                    problem = f"{process} listens on port {url.port} already"
                    fix = f"stop the process on port {url.port}, or correct {setup.place(flag)}"
                    return _cause(member, flag, problem, fix)
    return None


def _not_among_founders(member: MemberFacts) -> Finding | None:
    """Blame an `initial-cluster` that lacks the member's name with its peer URLs. etcd reads it only without data."""
    setup = member.setup
    founders = setup.initial_cluster
    advertised = set(setup.urls(Port.PEER.advertise))
    listed = founders.get(setup.flags.get("name", "default"), set())
    rejected = re.search("initial.cluster", _last_error(member))
    if rejected and not member.has_data and ", " in setup.flags.get("initial-cluster", ""):
        problem = (
            "the list of members has spaces after its commas, and etcd takes them as a part of the names"
        )
        return _cause(
            member, "initial-cluster", problem, f"remove the spaces from {setup.place('initial-cluster')}"
        )
    is_listed_wrongly = founders and rejected and listed != advertised
    if member.has_data or not is_listed_wrongly:
        return None
    own = {*setup.addresses, *map(str, member.host.addresses)}
    # The peer URL is listed under another name. If that URL is this host's, the name is wrong; otherwise the URL is.
    if advertised in founders.values() and not any(url.host in own for url in listed):
        suspects = ["name"] if any(url.host in own for url in advertised) else [Port.PEER.advertise]
    else:
        suspects = [Port.PEER.advertise, "initial-cluster"] if listed else ["name", "initial-cluster"]
    values = differences.describe(setup, others=(), flags=("name", Port.PEER.advertise, "initial-cluster"))
    problem = f"the list of members does not have its name with its peer URL: {values}"
    return _cause(member, " ".join(suspects), problem, f"correct {' or '.join(map(setup.place, suspects))}")


def _unknown_flag(member: MemberFacts) -> Finding | None:
    """Blame a flag that no etcd knows. Only the log names it: the member's settings have only known flags."""
    failure = member.observed.failure
    undefined = re.search(r"flag provided but not defined: -(\S+)", _last_error(member))
    if not (failure and undefined) or undefined[1] in settings.flags():
        return None
    flag = undefined[1]
    problem = f"etcd does not support the flag --{flag}"
    return replace(_cause(member, flag, problem, f"correct {member.setup.place(flag)}"), log=failure.lines)


def _rejected_setting(evidence: ConnectionEvidence, member: MemberFacts) -> Finding | None:
    others = [other.setup for other in evidence.others(member)]
    odd = differences.odd_flags(member.setup, others)  # set otherwise than on all other members
    named = mentioned_flags(member.setup, _last_error(member))
    failure = member.observed.failure
    if failure is None or failure.kind not in (None, Topic.SETTINGS, Topic.SETUP, Topic.PEERS):
        return None
    if not evidence.never_served and member.setup.flags.get(STATE_FLAG) == "existing":
        named = [flag for flag in named if flag != STATE_FLAG]  # with `new`, it would begin a second cluster
    suspects = [flag for flag in named if flag in odd] or named
    if not suspects:
        return None
    values = differences.describe(member.setup, others, suspects)
    fix = f"correct {' or '.join(map(member.setup.place, suspects))}"
    means = failure.means if failure.kind in (Topic.SETTINGS, Topic.SETUP) else "its error concerns a setting"
    return replace(_cause(member, " ".join(suspects), means, fix), details=(values,), log=failure.lines)


def mentioned_flags(setup: MemberSetup, text: str) -> list[str]:
    """Find the flags that a message mentions: by their name, their variable, or a paraphrase."""
    return [flag for flag in settings.flags() if re.search(_spellings(flag, setup), text)]


def _spellings(flag: str, setup: MemberSetup) -> str:
    """Build the pattern for a flag's name. A plain word, such as `name`, counts only with its dashes."""
    names = [f"--?{flag}", f"ETCD_{flag.upper().replace('-', '_')}"]
    if "-" in flag and flag in setup.flags:
        names.append(f"{flag}(?!=)")  # with `=`, it is a field that every such line has
    pattern = rf"(?<![\w-])(?:{'|'.join(names)})(?![\w-])"
    return f"{pattern}|{_PARAPHRASES[flag]}" if flag in _PARAPHRASES and flag in setup.flags else pattern


def stalled_cause(evidence: ConnectionEvidence, member: MemberFacts) -> Finding | None:
    """Explain a member that runs and connects, but logs errors about one of its settings."""
    if not member.runs or member.observed.health.ok:
        return None
    for complaint in member.complaints:
        paraphrased = [flag for flag, words in _PARAPHRASES.items() if re.search(words, complaint.text)]
        if flags := [flag for flag in paraphrased if flag in member.setup.flags]:
            others = [other.setup for other in evidence.others(member)]
            values = differences.describe(member.setup, others, flags)
            problem = f"{member.node} does not serve: etcd logs {complaint}, and {values}"
            finding = Finding(
                "unhealthy", problem, by_hand(f"correct {differences.places(member.setup, flags)}")
            )
            return at(member, flags[0], finding, Trait.PEER_PORT | Trait.NEEDS_RESTART)
    return None
