"""What `check` says about clients: what any client needs, and the test from an application's host."""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace

from ...console.terminal.clean import one_line
from ...console.terminal.commands import Commands
from ...console.terminal.style import Paint
from ...observed.connectivity.tls_rules import name_cas, quote_subject
from ...observed.host.findings import CheckResult, Grade, document
from ...values.finding import Layer
from ...values.groups import grouped
from ...values.quantities import join_words
from ..applications.check_host import HostReport
from ..applications.client_port import Api
from ..applications.members import MemberDemands
from ..applications.needs import ClientNeeds
from ..status.views.findings import Blocks, blocks_of, findings_document, labelled_lines


@dataclass(frozen=True)
class NeedsText:
    needs: ClientNeeds

    def text(self, paint: Paint, width: int | None = None) -> str:
        return "\n".join(("", paint("a client needs", "bold"), *labelled_lines(self._rows(), paint, width)))

    def _rows(self) -> Iterator[tuple[str, str]]:
        members = self.needs.members
        yield "endpoints", ",".join(self.needs.endpoints)
        yield "TLS", _by_member(members, _tls)
        yield "certificate", _by_member(members, _certificate)
        yield "login", _by_member(members, _login)
        yield "APIs", _by_member(members, _apis)
        if self.needs.etcdctl:
            yield "etcdctl", f"on {members[0].node}, run"
            yield "", f"`{self.needs.etcdctl}`"


def _by_member(members: Sequence[MemberDemands], describe: Callable[[MemberDemands], str]) -> str:
    """Describe the members in one text. They are named only if their descriptions differ."""
    nodes_by_text = grouped((describe(member), member.node) for member in members)
    if len(nodes_by_text) == 1:
        return next(iter(nodes_by_text))  # the only description
    return ". ".join(f"On {join_words(names)}: {text}" for text, names in nodes_by_text.items())


def _tls(member: MemberDemands) -> str:
    versions = " or ".join(version.removeprefix("TLSv") for version in member.tls_versions)
    chain = member.port.greeting.chain  # the certificates that the member presented, its own first
    ca = f", and trust in the CA {quote_subject(chain[-1].issuer)}" if chain else ""
    return f"version {versions}{ca}" if versions else "none"


def _certificate(member: MemberDemands) -> str:
    if not member.needs_certificate:  # False, or None if that is unknown
        return "unknown" if member.needs_certificate is None else "none"
    path = member.setup.flags.get("trusted-ca-file")
    return f"one from {name_cas(member.client_cas) or 'a CA'} (in {path or 'the CAs of the system'})"


def _login(member: MemberDemands) -> str:
    if not member.needs_login:  # False, or None if that is unknown
        return "unknown" if member.needs_login is None else "none"
    if member.needs_certificate and member.reads_common_names:
        return (
            "a user: for gRPC the certificate's CN, for the gateway a password and a certificate without a CN"
        )
    return "a user with a password"


def _apis(member: MemberDemands) -> str:
    return ", ".join(f"{api.label} {member.port.answer(api).state}" for api in Api)


def needs_document(needs: ClientNeeds) -> dict[str, object]:
    members = [
        {
            "node": member.node,
            "url": str(member.url),
            "tls_versions": list(member.tls_versions),
            "server_ca": next((leaf.issuer for leaf in reversed(member.port.greeting.chain)), None),
            "certificate": member.needs_certificate,
            "client_cas": [ca.subject for ca in member.client_cas],
            "login": member.needs_login,
            "apis": {str(api): member.port.answer(api).state.name.lower() for api in Api},
        }
        for member in needs.members
    ]
    return {"endpoints": list(needs.endpoints), "etcdctl": needs.etcdctl or None, "members": members}


@dataclass(frozen=True)
class HostText:
    """The members that a host reaches, each application that works, the findings, and what was not tried."""

    report: HostReport
    commands: Commands

    def text(self, paint: Paint, width: int | None = None) -> str:
        report = self.report
        lines = [paint(one_line(line), "green") for line in _success_lines(report)]
        if not report.reached:
            lines.insert(0, paint(f"{report.host} reaches no member at its advertised URL", "yellow"))
        if report.findings:
            lines.append(replace(_blocks(report), commands=self.commands).text(paint, width))
        if report.untried:
            lines += ("", *labelled_lines((("not tried", line) for line in report.untried), paint, width))
        return "\n".join(lines)


def host_document(report: HostReport) -> dict[str, object]:
    """Return the JSON shape of `check`, plus the structured `findings` that `status` also has."""
    grades = {Layer.CONNECTION: Grade.FAIL, Layer.WARNING: Grade.WARN}
    checks = [CheckResult(report.host, "application", Grade.PASS, line) for line in _success_lines(report)]
    for finding in report.findings:
        checks.append(CheckResult(report.host, "application", grades[finding.layer], finding.sentence))
    return {
        **document(checks),
        "findings": findings_document(_blocks(report)),
        "not_tried": list(report.untried),
    }


def _blocks(report: HostReport) -> Blocks:
    return blocks_of(sorted(report.findings, key=lambda finding: finding.layer))  # the order of `status`


def _success_lines(report: HostReport) -> Iterator[str]:
    if report.reached:
        ports = join_words(url.port for url in report.reached.values())
        yield f"{report.host} reaches {join_words(report.reached)} on port {ports}"
    for result in report.applications:
        if result.usable:
            yield f"the settings of {result.name} ({result.origin}) fit {join_words(result.usable)}"
