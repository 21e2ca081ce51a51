"""Try each etcd endpoint in the settings of one Patroni or kube-apiserver, and report the first fault at each."""

import re
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, replace

from ...observed.connectivity.setup import Url
from ...observed.diagnosis import journal_lines
from ...remote.runners import Unit
from ...values import untrusted
from ...values.basis import Basis
from ...values.finding import Finding
from ...values.fix import on_host
from ...values.quantities import seconds
from . import api_server, patroni
from .client_port import ApiState
from .endpoints import ApplicationHost, ClientEndpoint, ReachedMember
from .files import ApplicationFiles
from .programs import API_SERVER, PATRONI, FoundProgram
from .rules import ApplicationAccess
from .settings import BadSettings, EtcdSettings, NotJudged, Setting, client_fault
from .tls_files import ClientTlsFiles, read_tls_files

_READERS = {PATRONI: (patroni.NAME, patroni.read), API_SERVER: (API_SERVER, api_server.read)}
LOG_SECONDS = 30
LOG_LINES = 300
_FAILURE = re.compile("(?i)(?!.*(cancel|use of closed)).*(error|fail)")
"""Matches an error, unless the client canceled or closed the connection: a healthy API server keeps logging that."""


@dataclass(frozen=True)
class ApplicationResult:
    name: str
    origin: str
    is_running: bool
    faults: Sequence[tuple[Url | None, Finding]] = ()
    usable: Sequence[str] = ()
    """The members at which nothing is wrong."""
    fails: bool = False
    """Whether no endpoint can work. One is enough, because an application tries the next if one fails."""
    tried: Collection[Url] = ()
    untried: Sequence[str] = ()  # phrases that name what the test could not cover


def check_application(
    host: ApplicationHost, program: FoundProgram, users: Collection[str] | None
) -> list[ApplicationResult]:
    """Return a result for each etcd cluster in a program's settings. `users` are etcd's users; None if unknown."""
    name, read = _READERS[program.name]
    files = ApplicationFiles(host.host, program)
    untested = ApplicationResult(name, program.origin, program.is_running)
    try:
        return [_Check(host, files, settings, users).follow_settings() for settings in read(files)]
    except NotJudged as why:
        return [replace(untested, untried=[f"{name} ({program.origin}), because {why}"])]
    except BadSettings as error:
        return [replace(untested, faults=[(None, error.fault)], fails=error.fault.basis.is_decisive)]


@dataclass(frozen=True)
class _Check:
    host: ApplicationHost
    files: ApplicationFiles
    settings: EtcdSettings
    users: Collection[str] | None

    def follow_settings(self) -> ApplicationResult:
        settings = self.settings
        tls = read_tls_files(self.files, settings)
        configured = [ClientEndpoint(url, settings.endpoints, settings.scheme) for url in settings.urls]
        result = self._try_endpoints(configured, tls)
        if settings.follows_members and result.usable:  # it then switches to the members' advertised URLs
            advertised = self._try_endpoints(self.host.advertised(), tls)
            faults = [*result.faults, *advertised.faults]
            result = replace(advertised, faults=faults, tried=[*result.tried, *advertised.tried])
        if result.faults:
            return result
        complaints = own_complaints(self.host, settings.application, self.files.program, result.tried)
        return replace(result, faults=[(None, complaint) for complaint in complaints])

    def _try_endpoints(self, endpoints: Sequence[ClientEndpoint], tls: ClientTlsFiles) -> ApplicationResult:
        program = self.files.program
        faults = []
        usable = []
        for url, outcome in self.host.follow(
            endpoints, program.reader, has_own_network=program.has_own_network
        ):
            if fault := self._first_fault(url, outcome, tls):
                faults.append((url, fault))
            elif isinstance(outcome, ReachedMember):
                usable.append(outcome)
        return ApplicationResult(
            self.settings.application,
            program.origin,
            program.is_running,
            faults,
            usable=[reached.member.node for reached in usable],
            fails=bool(faults) and not usable and all(fault.basis.is_decisive for _, fault in faults),
            tried=[endpoint.url for endpoint in endpoints],
            untried=list(self._list_untried(usable, tls)),
        )

    def _first_fault(self, url: Url, outcome: ReachedMember | Finding, tls: ClientTlsFiles) -> Finding | None:
        if variable := self.settings.proxy_variable_for(url):
            return self._through_proxy(variable)
        if isinstance(outcome, Finding):  # a bad TLS file is preferred to a mere guess
            return outcome if outcome.basis.is_decisive else tls.fault_at(url) or outcome
        return ApplicationAccess(
            self.host, url, outcome.member, outcome.port, self.settings, tls, self.users
        ).first_fault()

    def _through_proxy(self, variable: str) -> Finding:
        problem = f"{self.settings.application} sends its connections to etcd to a proxy, which was not tried"
        fix = f"unless that is meant, remove {variable}, or add etcd's addresses to NO_PROXY"
        setting = Setting(variable, self.files.program.place_of(variable))
        return client_fault("foreign-endpoint", problem, fix, setting, Basis.INFERRED)

    def _list_untried(self, usable: Sequence[ReachedMember], tls: ClientTlsFiles) -> Iterator[str]:
        """Name what the test did not cover at the endpoints without a fault."""
        settings = self.settings
        name = settings.application
        program = self.files.program
        members = [reached.member for reached in usable]
        if program.is_edited:
            yield f"the edits of {program.origin} that systemd has not loaded"
        if program.has_sandbox:
            yield f"the sandbox of {program.origin}"
        if program.has_own_network:
            yield f"the way from the container of {name} to its host"
        if any(reached.url.has_tls for reached in usable):
            yield f"a handshake with {name}'s own key and TLS library"
            if not settings.checks_name:
                yield f"whether {name} is 5.0 or newer: older versions ignore `verify` and `verify_hostname`"
            if settings.key.value and not tls.key_was_compared:
                yield "whether that key fits its certificate, which needs openssl on the host"
            if (settings.ca.value and not tls.trusted) or (settings.certificate.value and not tls.chain):
                yield "the certificates that this program cannot parse"
        if any(member.port.answer(settings.api).state is ApiState.UNTRIED for member in members):
            yield "the API and the login, at the members that did not let us in"
        if any(member.needs_login for member in members):
            yield f"{name}'s {'password and ' if settings.user else ''}permissions"


def own_complaints(
    host: ApplicationHost, name: str, program: FoundProgram, urls: Collection[Url]
) -> Iterator[Finding]:
    """Report a failed unit, and the last error that names one of `urls`. Other lines may quote passwords, and stay out."""
    if not untrusted.SERVICE.fullmatch(program.origin):  # a pod or a bare process has no unit
        return
    fix = on_host(host.name, f"sudo journalctl -u {program.origin} -n 50", "see")
    if program.has_failed:
        problem = f"{program.origin} has failed, although its settings for etcd fit"
        yield client_fault("client-failing", problem, fix, basis=Basis.INFERRED)
    endpoints = [str(url).partition("//")[2] for url in urls]  # HOST:PORT
    entries = Unit(program.origin).log(host.host, LOG_LINES, since=LOG_SECONDS)
    log = list(filter(None, map(journal_lines.parse, entries)))
    errors = (
        line
        for line in reversed(log)
        if line.start == log[-1].start  # only the program's latest run
        and _FAILURE.match(line.text)
        and any(endpoint in line.text for endpoint in endpoints)
    )
    if last := next(errors, None):
        ago = seconds(max(host.facts.now.timestamp() - last.at, 0.0))
        problem = f'{name} logged {ago} ago: "{untrusted.quotable(last.text, 400)}"'
        yield client_fault("client-failing", problem, fix, basis=Basis.INFERRED)
