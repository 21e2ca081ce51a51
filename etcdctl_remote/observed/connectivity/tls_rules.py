"""Rules about TLS: a member's peers and clients must accept its certificates. Pure.

Most rules read only the files, so they also apply to a stopped member. `rejection` explains the other failures. Two members
are *proven* if they are connected to each other and have started with their present files. Then only dates are checked.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime

from ...desired.etcd.settings import SKIP_SAN
from ...pki.inspect import is_ca
from ...pki.profiles import Usage
from ...values import untrusted
from ...values.basis import Basis
from ...values.finding import Finding, Trait
from ...values.fix import Fix, by_hand, run, see, steps
from ...values.quantities import join_words
from ..certificates.verification import (
    Bundle,
    anchors,
    has_namesake,
    outside_dates,
    usable_as,
    usual_bundle,
    valid_for,
)
from . import differences
from .attempt import Reach
from .cause import at, edit
from .evidence import Attempt, ConnectionEvidence, MemberFacts
from .setup import Port, Url
from .sockets import is_admitted
from .tls_files import peer_client_flag

_RESTRICTIONS = {
    Port.PEER: ("peer-cert-allowed-cn", "peer-cert-allowed-hostname", "peer-crl-file"),
    Port.CLIENT: ("client-cert-allowed-hostname", "client-crl-file"),
}
_PROTOCOL = ("cipher-suites", "tls-min-version", "tls-max-version")


@dataclass(frozen=True)
class _Check:
    """One member's certificate, and who verifies it: another member, or a client on that member's host."""

    owner: MemberFacts
    flag: str
    side: Port
    usage: Usage
    verifier: MemberFacts
    urls: Sequence[Url] = ()
    """The URLs for which it must be valid."""

    @property
    def chain(self) -> Bundle:
        return self.owner.certificates(self.flag)

    @property
    def path(self) -> str:
        return self.owner.setup.flags[self.flag]

    @property
    def audience(self) -> str:
        return "its peers" if self.side is Port.PEER else "clients"

    @property
    def is_proven(self) -> bool:
        return self.side is Port.PEER and self.owner.is_proven_with(self.verifier)

    def cause(self, problem: str, fix: Fix | str, code: str = "wrong-certificate") -> Finding:
        problem = f"{self.owner.setup.file(self.flag)} {problem}"
        finding = Finding(
            code, problem, edit(self.owner, fix, if_ours=run("rotate-certs")), basis=Basis.CERTAIN
        )
        return at(self.owner, self.path, finding.on(self.owner.node), self.side.trait | Trait.CERTIFICATES)


def certificate_causes(evidence: ConnectionEvidence) -> Iterator[Finding]:
    """Verify each certificate as every peer and client that receives it would. Yield the first fault of each check."""
    for member in evidence.members.values():
        yield from _odd_authorities(evidence, member)
    for check in _checks(evidence):
        if not check.chain:
            continue
        if cause := (_date_fault(check) if check.is_proven else _first_fault(evidence, check)):
            yield cause


def _first_fault(evidence: ConnectionEvidence, check: _Check) -> Finding | None:
    causes = filter(
        None, (_trust_fault(evidence, check), _date_fault(check), _usage_or_name_fault(evidence, check))
    )
    return min(causes, key=lambda cause: not cause.basis.is_decisive, default=None)  # inferred ones come last


def _checks(evidence: ConnectionEvidence) -> Iterator[_Check]:
    for owner in evidence.members.values():
        for other in evidence.others(owner):
            if not (owner.setup.has_tls(Port.PEER) and other.setup.uses_tls_files(Port.PEER)):
                continue  # with `peer-auto-tls`, a member verifies nobody
            yield _Check(
                owner, "peer-cert-file", Port.PEER, "server", other, evidence.peer_urls(other, owner)
            )
            if _asks_for_certificates(other, Port.PEER):
                yield _Check(owner, peer_client_flag(owner.setup), Port.PEER, "client", other)
        if urls := [url for url in evidence.client_urls(owner) if url.has_tls]:
            for host in evidence.others(owner) or [owner]:
                yield _Check(owner, "cert-file", Port.CLIENT, "server", host, urls)


def _asks_for_certificates(member: MemberFacts, side: Port) -> bool:
    has_ca = side.flag("trusted-ca-file") in member.setup.flags
    return has_ca or member.setup.is_on(side.flag("client-cert-auth"))


def _usual_cas(evidence: ConnectionEvidence, side: Port) -> Bundle:
    flag = side.flag("trusted-ca-file")
    return usual_bundle(member.certificates(flag) for member in evidence.members.values())


def _has_odd_ca(evidence: ConnectionEvidence, member: MemberFacts, side: Port) -> bool:
    """Whether a member trusts none of the CAs that most members trust."""
    usual = _usual_cas(evidence, side)
    own = member.trusted(side)
    in_use = member.setup.uses_tls_files(side) and _asks_for_certificates(member, side)
    return bool(in_use and usual and own) and not any(anchors([ca], own) for ca in usual)


def _odd_authorities(evidence: ConnectionEvidence, member: MemberFacts) -> Iterator[Finding]:
    """Blame a member that trusts another CA than the others, unless it still accepts their certificates."""
    for side in Port:
        flag = side.flag("trusted-ca-file")
        others = evidence.others(member)
        unproven = (other for other in others if side is Port.CLIENT or not member.is_proven_with(other))
        theirs = [other.certificates(side.flag("cert-file")) for other in unproven]  # their chains
        accepted = (anchors(chain, member.trusted(side)) for chain in theirs if chain)
        if not _has_odd_ca(evidence, member, side) or all(accepted):
            continue
        if flag not in member.setup.flags:
            yield _without_ca(member, side)
            continue
        usual = _usual_cas(evidence, side)
        with_usual_ca = [other.node for other in others if not _has_odd_ca(evidence, other, side)]
        problem = f"{member.node} has another CA than the other members: {member.setup.file(flag)} holds "
        problem += name_cas(member.trusted(side))
        if has_namesake(usual, member.trusted(side)):
            problem += ", with the same name as theirs but another key"
        fix = f"copy {member.setup.flags[flag]} from {min(with_usual_ca, default='another member')}"
        if flag in differences.odd_flags(member.setup, [other.setup for other in others]):
            fix = f"correct {member.setup.place(flag)}"  # the file that it names may have another use
        own = member.certificates(side.flag("cert-file"))
        if own and not anchors(own, usual):
            fix += f", and replace {member.node}'s certificates by ones from that CA"
        cause = _ca_cause(member, side, problem, fix)
        # We know the certificates of its peers, but not those of its clients.
        yield cause if side is Port.PEER else replace(cause, basis=Basis.INFERRED)


def _without_ca(member: MemberFacts, side: Port) -> Finding:
    """Blame a missing CA setting. That is only inferred, because Go looks for system CAs in more places than we do."""
    place = member.setup.place(side.flag("trusted-ca-file"))
    problem = f"{member.node} trusts only the system's CAs, which have not signed the cluster's certificates"
    return replace(
        _ca_cause(member, side, f"{problem}: {place} is not set", f"set {place}"), basis=Basis.INFERRED
    )


def _ca_cause(
    member: MemberFacts, side: Port, problem: str, fix: Fix | str, code: str = "wrong-certificate"
) -> Finding:
    flag = side.flag("trusted-ca-file")
    finding = Finding(code, problem, edit(member, fix), basis=Basis.CERTAIN)
    traits = side.trait | Trait.CERTIFICATES | Trait.NEEDS_RESTART
    return at(member, member.setup.flags.get(flag, flag), finding, traits)


def name_cas(cas: Bundle) -> str:
    return join_words(quote_subject(ca.subject) for ca in cas[:3])


def quote_subject(name: str) -> str:
    return f'"{untrusted.quotable(name, 80)}"'


def _trust_fault(evidence: ConnectionEvidence, check: _Check) -> Finding | None:
    """Blame a certificate that none of the verifier's CAs has signed. `_odd_authorities` reports a deviating CA."""
    verifier = check.verifier
    side = check.side
    trusted = verifier.trusted(side)
    flag = side.flag("trusted-ca-file")
    if not trusted or anchors(check.chain, trusted):
        return None
    if side is Port.CLIENT and flag in verifier.setup.flags and anchors(check.chain, check.owner.system_cas):
        return None  # that file is for the clients' certificates, and their system trusts the server's
    if _has_odd_ca(evidence, verifier, side):
        return None  # the fault is the verifier's CA file, not this certificate
    if _has_odd_ca(evidence, check.owner, side) and anchors(check.chain, check.owner.trusted(side)):
        return None  # the fault is the owner's CA file
    if flag not in verifier.setup.flags:
        # Clients have CAs of their own. Only a member that asks for their certificates needs one.
        needs_ca = side is Port.PEER or (
            _asks_for_certificates(verifier, side) and not _admits_clients(evidence, verifier)
        )
        return _without_ca(verifier, side) if needs_ca else None
    if not any(is_ca(ca.certificate) or ca.subject == ca.issuer for ca in trusted):
        problem = f"{verifier.setup.file(flag)} holds no CA, only {name_cas(trusted)}"
        fix = by_hand(f"let {verifier.setup.place(flag)} name a file with the cluster's CA")
        return _ca_cause(verifier, side, problem, fix).on(verifier.node)
    problem = f"is signed by {quote_subject(check.chain[-1].issuer)}, "
    if has_namesake(check.chain, trusted):
        problem += f"but the CA of that name in {verifier.setup.file(flag)} has another key"
    else:
        problem += f"which is not in {verifier.setup.file(flag)}"
    if side is Port.CLIENT and not check.owner.setup.from_inventory:
        return _other_server_ca(check, problem)
    fix = steps(
        f"replace {check.path} by a certificate from that CA",
        f"if {verifier.setup.flags[flag]} is the wrong file, correct that and restart etcd",
    )
    return check.cause(f"{problem}, so {check.audience} reject it", fix)


def _admits_clients(evidence: ConnectionEvidence, member: MemberFacts) -> bool:
    paths = (attempt.path for attempt in evidence.attempts if attempt.works)
    return any((path.target, path.side) == (member.node, Port.CLIENT) for path in paths)


def _other_server_ca(check: _Check, problem: str) -> Finding | None:
    """Warn of a server certificate from another CA than `trusted-ca-file`, which only verifies the clients.

    The clients may well trust that other CA, and a new certificate would then lock them out.
    """
    if anchors(check.chain, check.owner.certificates("peer-trusted-ca-file")):
        return None  # one CA for the members, and another for the clients
    fix = steps(
        "change nothing if clients connect: they may trust another CA than the one that signs their own certificates",
        f"if they reject {check.path}, compare their CA with it and with {check.verifier.setup.flags['trusted-ca-file']}",
    )
    return replace(check.cause(problem, fix), basis=Basis.INFERRED)


def _date_fault(check: _Check) -> Finding | None:
    verifier = check.verifier
    now = datetime.fromtimestamp(verifier.observed.clock, UTC)
    clock = f"the clock of {verifier.node} shows {now:%Y-%m-%d %H:%M} UTC"
    leaf = check.chain[0]
    if dates := outside_dates(leaf, now):
        code = "certificate-expired" if leaf.not_after < now else "wrong-certificate"
        return check.cause(f"{dates}, and {clock}", _advise_renewal(check.path), code)
    flag = check.side.flag("trusted-ca-file")
    cas = anchors(check.chain, verifier.certificates(flag))
    if cas and (end := max(ca.not_after for ca in cas)) < now:
        subject = f"the CA in {verifier.setup.file(flag)}"
        problem = f"{subject} expired on {end:%Y-%m-%d %H:%M} UTC, and {clock}"
        fix = _advise_renewal(verifier.setup.flags[flag])
        return _ca_cause(verifier, check.side, problem, fix, code="certificate-expired").on(verifier.node)
    return None


def _advise_renewal(path: str) -> Fix:
    return steps(f"renew {path}", "if that time is wrong, set the clock instead")


def _usage_or_name_fault(evidence: ConnectionEvidence, check: _Check) -> Finding | None:
    leaf = check.chain[0]
    if not usable_as(leaf, check.usage):
        problem = f"may not be used as a {check.usage} certificate, so {check.audience} reject it"
        usages = "serverAuth and clientAuth" if check.side is Port.PEER else "serverAuth"
        return check.cause(problem, f"issue {check.path} again with the usages {usages}")
    reachable = (url for url in check.urls if _url_leads_to(evidence, check.owner, url))
    lacking = [url.host for url in reachable if url.has_tls and not valid_for(leaf, url.host)]
    if not lacking:
        return None
    has_other_url = any(valid_for(leaf, url.host) or not url.has_tls for url in check.urls)
    names = untrusted.quotable(join_words(sorted(leaf.names)), 300) or "no address or name"
    there = " there" if has_other_url else ""
    problem = f"lacks {join_words(lacking)}, so {check.audience} reject it{there}"
    cause = check.cause(problem, f"issue {check.path} again with its member's own addresses")
    return replace(
        cause, details=(f"It is valid for {names}",), basis=Basis.INFERRED if has_other_url else Basis.CERTAIN
    )


def _url_leads_to(evidence: ConnectionEvidence, member: MemberFacts, url: Url) -> bool:
    """Whether a URL leads to the member. If it does not, the URL is at fault, not the certificate."""
    own = {*member.setup.addresses, *map(str, member.host.addresses)}
    attempts = [attempt for attempt in evidence.attempts if attempt.path.url == url]
    resolves_nowhere = attempts and all(attempt.unresolved for attempt in attempts)
    return url.host in own or not (url.is_local or url.is_address or resolves_nowhere)


def rejection(evidence: ConnectionEvidence, attempt: Attempt) -> Finding | None:
    """Explain why the target has ended a TLS connection, for reasons that the certificate files do not show."""
    path = attempt.path
    source = evidence.members[path.source]
    target = evidence.members[path.target]
    restrictions = [flag for flag in _RESTRICTIONS[path.side] if flag in target.setup.flags]
    if cause := _source_address_fault(source, target, attempt):
        return cause
    ca_flag = path.side.flag("trusted-ca-file")
    if attempt.outcome is Reach.REJECTED and _changed_since_start(target, ca_flag):
        problem = f"{target.node} has started before {target.setup.file(ca_flag)} changed, and still trusts the old CA"
        finding = Finding("wrong-certificate", problem, by_hand(f"check {target.setup.flags[ca_flag]}"))
        traits = path.side.trait | Trait.CERTIFICATES | Trait.NEEDS_RESTART | Trait.MENDED_BY_RESTART
        return at(target, target.setup.flags[ca_flag], finding, traits)
    suspects = restrictions or [flag for flag in _PROTOCOL if flag in target.setup.flags]
    if not suspects and path.side is Port.CLIENT:
        return None
    whose = f"{source.node}'s peer certificate" if path.side is Port.PEER else "its own client certificate"
    problem = f"{target.node} rejects a connection with {whose} at {path.url}"
    fix = see("logs", node=target.node, level="warn").which("shows its reason")
    traits = path.side.trait | Trait.CERTIFICATES
    if suspects:
        others = [other.setup for other in evidence.others(target)]
        problem += f": {differences.describe(target.setup, others, suspects)}"
        fix = by_hand(f"correct {differences.places(target.setup, suspects)}, or the certificates")
        traits |= Trait.NEEDS_RESTART
    cause = at(target, " ".join(suspects), Finding("wrong-certificate", problem, fix), traits)
    return replace(cause, victims=cause.victims | {source.node}) if path.side is Port.PEER else cause


def _source_address_fault(source: MemberFacts, target: MemberFacts, attempt: Attempt) -> Finding | None:
    """Blame a peer certificate that lacks the connection's source address. etcd closes such a connection."""
    check = _Check(source, peer_client_flag(source.setup), Port.PEER, "client", target)
    address = attempt.route and attempt.route.source
    closed = attempt.path.side is Port.PEER and attempt.reply.outcome is Reach.CLOSED
    if not (closed and address and check.chain):
        return None
    if any(map(target.setup.is_on, SKIP_SAN)):
        return None
    if is_admitted(address, check.chain[0].names):
        if "peer-crl-file" in target.setup.flags:
            return None  # etcd closes the connection of a revoked certificate in the same way
        problem = (
            f"names {address}, but {target.node} closes the connection: behind NAT it sees another address"
        )
        fix = f"add the address in {target.node}'s log to {check.path}"
    else:
        problem = (
            f"lacks {address}, from which {source.node} connects to its peers, so they close the connection"
        )
        fix = f"issue {check.path} again with that address"
    if_ours = by_hand("add that address to the node's `names` in the inventory").then(run("deploy"))
    return replace(check.cause(problem, fix), fix=edit(source, fix, if_ours), basis=Basis.SEEN)


def _changed_since_start(member: MemberFacts, flag: str) -> bool:
    file = member.host.files.get(member.setup.flags.get(flag, ""))
    age = member.observed.unit.age  # seconds since etcd started
    return file is not None and age is not None and file.changed > member.observed.clock - age
