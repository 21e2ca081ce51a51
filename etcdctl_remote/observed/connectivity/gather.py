"""Test the members' connections: read every member's host, then try each connection. Only reads, and listens on no port.

Connections go only to the inventory's hosts. The keys of an attached member are read into memory, to connect as it does.
"""

from collections.abc import Collection, Mapping, Sequence
from concurrent.futures import Future
from contextlib import ExitStack, suppress
from dataclasses import replace

from cryptography.hazmat.primitives.asymmetric.types import PrivateKeyTypes

from ...errors import Problem, message_without_host, split_answers
from ...local.background import start_in_background
from ...pki.authority import Credential
from ...remote.fleet import HOSTS, Fleet
from ...remote.host import Host
from ...values.groups import grouped
from ...values.secret import Secret
from ..certificates.pem_files import (
    CertificateFile,
    parse_bundle,
    read_ca_file,
    read_certificate_file,
    read_key,
)
from ..certificates.verification import anchors
from ..diagnosis import log_reader
from ..diagnosis.start_obstacles import fails_to_start
from ..host.owners_files import UNREACHABLE, read_files
from ..member.member_state import Member
from ..member.own_list import ask_own_list
from ..state import HostState
from . import bash_dial, firewall, host_facts, routes
from .attempt import Destination, Reach, Reply, TimeLimits, connect, opens_for_etcd
from .connections import DIAL_SECONDS, Connection, is_witness
from .evidence import SYSTEM_CAS, Attempt, Bundles, ConnectionEvidence, MemberFacts, Path
from .routes import IpRoute, Routes
from .setup import MemberSetup, Port, Subject
from .sockets import as_address
from .tls_files import key_flags, peer_client_flag, tls_flags

LOG_LINES = 400
LIMITS_IF_UNHEALTHY = TimeLimits(dial=1.2, answer=DIAL_SECONDS)
"""The limits for an unhealthy member, which may never answer. A healthy one gets longer: a timeout blocks its restart."""


def gather(
    fleet: Fleet, members: Sequence[Subject], outsiders: Sequence[Subject], sides: Collection[Port]
) -> ConnectionEvidence:
    """Test the connections to the ports in `sides`. The `outsiders` have another cluster's data, and are only read."""
    subjects = {subject.host.name: subject for subject in (*members, *outsiders)}
    facts, failed = split_answers(fleet.spread(subjects, _read_member, HOSTS), "test the connections")
    outside = tuple(facts.pop(subject.host.name) for subject in outsiders if subject.host.name in facts)
    untested = {name: message_without_host(name, problem) for name, problem in failed.items()}
    evidence = ConnectionEvidence(facts, outsiders=outside, untested=untested)
    paths = [
        path
        for path in evidence.paths()
        if path.side in sides and is_witness(path.source, path.target, list(facts))
    ]
    attempts = _recheck_relayed(fleet, evidence, _try_all(fleet, evidence, paths))
    attempts = _without_exited(fleet, evidence, attempts)
    blocked = [attempt.path for attempt in attempts if attempt.is_blocked]
    ends = [end for path in blocked for end in (path.source, path.target)]
    return replace(evidence, attempts=attempts, rules=firewall.read_rules(fleet, ends) if ends else {})


# -- one host --------------------------------------------------------------------------------


def _read_member(subject: Subject) -> MemberFacts:
    """Read a member's host, log, certificates and keys in parallel, and then its member list if that is unknown."""
    host = subject.host
    observed = subject.observed
    setup = subject.setup
    paths = {  # by flag; without the files inside a stopped container
        flag: setup.flags[flag] for flag in tls_flags(setup) if not setup.flags[flag].startswith(UNREACHABLE)
    }
    key_paths = {flag: paths[flag] for flag in key_flags(setup).values() if flag in paths}
    bundle_paths = {path for flag, path in paths.items() if flag not in key_paths}
    system_cas = SYSTEM_CAS if "peer-trusted-ca-file" not in paths and setup.uses_tls_files(Port.PEER) else ()
    paths_to_stat = filter(None, {*paths.values(), *system_cas, setup.config_file})
    reading_host = start_in_background(host_facts.ask, host, setup, sorted(paths_to_stat))
    reading_log = start_in_background(_read_complaints, host, setup, observed, reading_host)
    reading_keys = start_in_background(_read_keys, host, setup, key_paths)
    files = _read_certificates(host, setup, bundle_paths)
    bundles = {path: file.leaves for path, file in files.items() if file.pem}
    bundles |= _read_system_cas(host, setup, bundles)
    facts = MemberFacts(setup, observed, reading_host.result(), bundles, complaints=reading_log.result())
    keys = reading_keys.result()
    files_and_keys = {
        key_flag: (files[paths[flag]], keys[key_flag])
        for flag, key_flag in key_flags(setup).items()
        if paths.get(flag) in bundles and key_flag in keys
    }
    key_fits = {flag: file.has_key(key) if key else None for flag, (file, key) in files_and_keys.items()}
    facts = replace(facts, key_fits=key_fits, peer_credential=_peer_credential(facts, files_and_keys))
    member_list = observed.members or observed.own_members
    if not (member_list or subject.was_asked):
        member_list = _ask_own_port(host, facts)
    return replace(facts, member_list=member_list)


def _read_certificates(host: Host, setup: MemberSetup, paths: Collection[str]) -> dict[str, CertificateFile]:
    files = read_files(host, setup.reader, "certificates", sorted(paths))
    presented = {setup.flags.get(flag) for flag in key_flags(setup)}
    return {
        path: (read_certificate_file if path in presented else read_ca_file)(content)
        for path, content in files.items()
    }


def _read_system_cas(host: Host, setup: MemberSetup, bundles: Bundles) -> Bundles:
    """Read the system's CAs. They are many, so that is done only if the member's CA file does not cover its certificate."""
    for side in filter(setup.uses_tls_files, Port):
        own = bundles.get(setup.flags.get(side.flag("cert-file"), ""), ())
        cas = bundles.get(setup.flags.get(side.flag("trusted-ca-file"), ""), ())
        if own and not anchors(own, cas):
            files = read_files(host, setup.reader, "certificates", SYSTEM_CAS)
            return {path: parse_bundle(content) for path, content in files.items()}
    return {}


def _read_complaints(
    host: Host, setup: MemberSetup, observed: HostState, reading_host: Future[host_facts.HostFacts]
) -> tuple[log_reader.LogComplaint, ...]:
    """Read the log of a member that is unhealthy or has a proxy, before our own connections leave lines in it."""
    if not observed.health.ok or reading_host.result().proxies:
        with suppress(Problem):
            runs = observed.unit.running and not fails_to_start(observed)
            return log_reader.complaints(setup.runner.log(host, LOG_LINES), observed.clock, runs=runs)
    return ()


def _read_keys(host: Host, setup: MemberSetup, paths: Mapping[str, str]) -> dict[str, PrivateKeyTypes | None]:
    """Read an attached member's private keys, by flag. No key is read if sudo would record the command's output."""
    if paths and not setup.from_inventory:
        with suppress(Problem):
            files = read_files(host, setup.reader, "whole", sorted(set(paths.values())), secret=True)
            return {flag: read_key(Secret(files.get(path, b""))) for flag, path in paths.items()}
    return {}


def _peer_credential(
    member: MemberFacts, pairs: Mapping[str, tuple[CertificateFile, PrivateKeyTypes | None]]
) -> Credential | None:
    flag = peer_client_flag(member.setup)
    if stored := member.setup.peer_credential_in_store:  # usable only if the host has this same certificate
        return stored if member.certificates(flag)[:1] == parse_bundle(stored.certificate_pem)[:1] else None
    key_flag = key_flags(member.setup).get(flag, "")
    file, key = pairs.get(key_flag, (CertificateFile(), None))
    return file.with_key(key) if key and file.has_key(key) else None


def _ask_own_port(host: Host, member: MemberFacts) -> tuple[Member, ...]:
    """Ask an unready member for its member list. Avoid the loopback: the certificate must name our source address."""
    urls = member.setup.urls(Port.PEER.listen)
    if not (urls and member.runs) or member.setup.has_own_network:
        return ()
    url = min(urls, key=lambda url: url.is_local)  # prefer one that is not local
    # The host's addresses, those that the inventory knows first.
    own = sorted(map(str, member.host.addresses), key=lambda address: address not in member.setup.addresses)
    address = next(iter(own), "") if url.is_everywhere else url.host
    if address not in (*own, "127.0.0.1", "localhost", "::1"):  # connect only to this host
        return ()
    return ask_own_list(host, url, address, member.peer_credential)


# -- the connections -------------------------------------------------------------------------


def _try_all(fleet: Fleet, evidence: ConnectionEvidence, paths: Sequence[Path]) -> tuple[Attempt, ...]:
    url_hosts_by_source = grouped((path.source, path.url.host) for path in paths)
    looking_up = {
        source: start_in_background(
            routes.ask, fleet.hosts[source], evidence.members[source].setup.reader, sorted(set(hosts))
        )
        for source, hosts in url_hosts_by_source.items()
    }

    def try_one(path: Path) -> Attempt:
        try:
            resolved = looking_up[path.source].result()
        except Problem as problem:
            return Attempt(path, None, Reply(Reach.UNTRIED, message_without_host(path.source, problem)))
        attempt = _try_path(fleet.hosts[path.source], evidence, path, resolved)
        return _repeat_if_blocked(fleet, evidence, attempt)

    answers = fleet.spread({str(number): path for number, path in enumerate(paths)}, try_one, HOSTS)
    attempts, _ = split_answers(answers, "test the connections")
    return tuple(attempts.values())


def _try_path(host: Host, evidence: ConnectionEvidence, path: Path, resolved: Routes) -> Attempt:
    source = evidence.members[path.source]
    target = evidence.members[path.target]
    route = _route_to(target, resolved[path.url.host])
    if source.setup.has_own_network or target.setup.has_own_network:
        if route is None or route.address not in target.host.addresses:
            return Attempt(path, None, Reply(Reach.UNTRIED, "a container has its own names and addresses"))
    elif route is None:
        return Attempt(path, None, Reply(Reach.UNTRIED, "the name does not resolve"), unresolved=True)
    if not _leads_to(evidence, path, route):
        return Attempt(path, route, Reply(Reach.UNTRIED, f"{route.address} is no address of {path.target}"))
    own = source.peer_credential if path.side is Port.PEER else target.setup.client_credential
    reply = connect(host, path.side, path.url, str(route.address), own, limits=_limits_for(target))
    if reply.outcome is Reach.CLOSED and path.side is Port.PEER and source.setup.chooses_source_address:
        reply = Reply(Reach.UNTRIED, "etcd connects from another address than we can")
    return Attempt(path, route, reply, anonymous=path.url.has_tls and own is None)


def _limits_for(target: MemberFacts) -> TimeLimits:
    return TimeLimits() if target.observed.health.ok else LIMITS_IF_UNHEALTHY


def _repeat_if_blocked(fleet: Fleet, evidence: ConnectionEvidence, attempt: Attempt) -> Attempt:
    """Repeat a blocked peer connection as etcd's user, whom a firewall may admit. An open link may predate the rule."""
    path = attempt.path
    if not (attempt.is_blocked and path.side is Port.PEER):
        return attempt
    seconds = min(DIAL_SECONDS, _limits_for(evidence.members[path.target]).dial)
    destination = Destination(str(attempt.address), path.url.port, seconds)
    if opens_for_etcd(fleet.hosts[path.source], evidence.members[path.source].setup.reader, destination):
        return replace(attempt, reply=Reply(Reach.OK, "as etcd's user, without TLS"))
    return attempt


def _route_to(target: MemberFacts, choices: Sequence[IpRoute]) -> IpRoute | None:
    """Choose among the addresses of a name. Go tries all of them, so one of the target's is enough."""
    return min(choices, key=lambda route: route.address not in target.host.addresses, default=None)


def _leads_to(evidence: ConnectionEvidence, path: Path, route: IpRoute) -> bool:
    """Whether an address belongs to the target. Behind NAT, only the inventory shows that."""
    target = evidence.members[path.target]
    if route.address.is_loopback or route.address.is_unspecified:
        return path.source == path.target
    known = target.setup.addresses
    in_inventory = path.url.host in known or route.address in map(as_address, known)
    return route.address in target.host.addresses or (in_inventory and not evidence.owner_of(route.address))


def _recheck_relayed(
    fleet: Fleet, evidence: ConnectionEvidence, attempts: Sequence[Attempt]
) -> tuple[Attempt, ...]:
    """If a connection that bash relayed for us got no answer, ask bash whether TCP works: a relay does not show that."""
    unclear = (each for each in attempts if each.reply.relayed and not (each.works or each.reply.certificate))
    repeated = {attempt.path: _connection(attempt) for attempt in unclear}
    with ExitStack() as stack:
        results = bash_dial.dial(fleet, fleet.hosts, list(repeated.values()), stack)

    def with_bash_result(attempt: Attempt) -> Attempt:
        if connection := repeated.get(attempt.path):
            trial = bash_dial.trial_from_bash(connection, results.get(connection))
            if outcome := {"refused": Reach.REFUSED, "lost": Reach.TIMEOUT}.get(trial.outcome):
                return _repeat_if_blocked(fleet, evidence, replace(attempt, reply=Reply(outcome)))
        return attempt

    return tuple(map(with_bash_result, attempts))


def _without_exited(
    fleet: Fleet, evidence: ConnectionEvidence, attempts: Sequence[Attempt]
) -> tuple[Attempt, ...]:
    """Ignore refused connections to a member that has exited since its ports were read. No firewall caused them."""
    refusing = {attempt.path.target for attempt in attempts if attempt.reply.outcome is Reach.REFUSED}

    def has_exited(member: MemberFacts) -> bool:
        before = {listener for listener in member.host.listeners or () if listener.is_etcd}
        now = host_facts.ask(fleet.hosts[member.node], member.setup).listeners or ()
        return not before.issubset(now)

    answers = fleet.spread({name: evidence.members[name] for name in refusing}, has_exited, HOSTS)
    exited = Reply(Reach.UNTRIED, "etcd has exited during the test")
    gone = {name for name, answer in answers.items() if answer is True}
    return tuple(
        replace(attempt, reply=exited) if attempt.path.target in gone and not attempt.works else attempt
        for attempt in attempts
    )


def _connection(attempt: Attempt) -> Connection:
    path = attempt.path
    return Connection(path.source, path.target, path.side, str(attempt.address), path.url.port)
