"""Test from an application's host whether it can use the cluster: `check --from`, and `check` for the clients."""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from ...engine.session.session import Session, ask_first_member
from ...observed.connectivity import host_facts
from ...observed.connectivity.setup import Url, public
from ...observed.member.auth import user_names
from ...remote.host import Host
from ...remote.sudo_log import read_recording
from ...values.finding import Clue, Finding, Layer
from ...values.fix import Fix
from ...values.groups import grouped
from ...values.quantities import join_words
from .application import ApplicationResult, check_application
from .endpoints import ApplicationHost
from .members import MemberDemands
from .programs import FoundProgram, find_programs, in_use
from .rules import server_faults


@dataclass(frozen=True)
class HostReport:
    host: str
    addresses: Collection[str]
    reached: Mapping[str, Url]
    """By node, the advertised URL that works from this host."""
    applications: Sequence[ApplicationResult]
    findings: Sequence[Finding]
    """A failure has `Layer.CONNECTION`. Every other finding is a warning."""
    untried: Sequence[str]  # phrases that name what the test could not cover

    @property
    def fails(self) -> bool:
        return any(finding.layer is Layer.CONNECTION for finding in self.findings)


def check_host(session: Session, members: Sequence[MemberDemands], ssh_host: Host) -> HostReport:
    """Test the members' advertised URLs and each application's settings from one host.

    A failing advertised URL is only a warning, unless all fail and no application on the host names its own endpoints.
    """
    host = ApplicationHost(ssh_host, host_facts.ask(ssh_host), session.cluster.name, members, session.fleet)
    reached = {}
    failing_urls = []
    # `public` drops loopback URLs if there are others.
    for url, outcome in host.follow(host.advertised(public)):
        if isinstance(outcome, Finding):
            failing_urls.append((url, outcome))
        elif fault := next(server_faults(outcome), None):
            failing_urls.append((url, fault))
        else:
            reached[outcome.member.node] = url
    programs, untried = _find_programs(ssh_host)
    has_auth = programs and any(member.needs_login for member in members)
    users = ask_first_member(session, user_names) if has_auth else None
    results = [result for program in programs for result in check_application(host, program, users)]
    used_by_apps = {url for result in results for url in result.tried}
    unreported = [(url, fault) for url, fault in failing_urls if url not in used_by_apps]
    none_works = not reached and all(fault.basis.is_decisive for _, fault in failing_urls)
    findings = (
        *(finding for result in results for finding in _application_findings(host.name, result)),
        *_findings(host.name, unreported, fails=none_works and not used_by_apps),
    )
    untried += [line for result in results for line in result.untried]
    addresses = set(map(str, host.facts.addresses))
    return HostReport(host.name, addresses, reached, results, findings, list(dict.fromkeys(untried)))


def _find_programs(host: Host) -> tuple[list[FoundProgram], list[str]]:
    """Return the applications, and what could not be tried. Their passwords must not get into sudo's log."""
    if recorded := read_recording(host):
        return [], [
            f"an application's settings, because sudo would record their passwords. To allow it, {recorded.fix}"
        ]
    all_programs = find_programs(host)
    if not all_programs:
        return [], ["an application's settings: no Patroni and no kube-apiserver was found"]
    programs = in_use(all_programs)
    unused = [program for program in all_programs if program not in programs]
    return programs, [f"{program.origin}, because another {program.name} is in use" for program in unused]


def _application_findings(host: str, result: ApplicationResult) -> Iterator[Finding]:
    """Turn an application's faults into findings, with advice to restart it only if that is needed.

    A restart of Patroni stops PostgreSQL, and a running program may still work with what it has loaded before.
    """
    restart = f"restart {result.name}{' unless it still works' if result.is_running else ''}"

    def with_restart(fault: Finding) -> Finding:
        is_about_setting = bool(fault.evidence)
        return replace(fault, fix=fault.fix.also(restart)) if result.fails and is_about_setting else fault

    return _findings(host, [(url, with_restart(fault)) for url, fault in result.faults], fails=result.fails)


def _findings(host: str, faults: Iterable[tuple[Url | None, Finding]], *, fails: bool) -> Iterator[Finding]:
    """Say each problem once, with all its endpoints and fixes."""
    by_problem = grouped((fault.problem, (url, fault)) for url, fault in faults)
    for group in by_problem.values():
        _, first = group[0]
        # Of equal steps the last stays, so that a closing step follows the commands for all endpoints.
        backwards = dict.fromkeys(step for _, fault in reversed(group) for step in reversed(fault.fix.steps))
        urls = join_words(url for url, _ in group if url)
        yield replace(
            first.on(host),
            fix=Fix(tuple(reversed(backwards))),
            layer=Layer.CONNECTION if fails and first.basis.is_decisive else Layer.WARNING,
            evidence=(*first.evidence, Clue("at", urls)) if urls else first.evidence,
        )
