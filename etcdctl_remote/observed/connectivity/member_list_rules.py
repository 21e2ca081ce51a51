"""Rules about a stored member list with absent voters. etcd changes that list only with a quorum. Pure."""

from collections.abc import Sequence
from dataclasses import replace

from ...values import untrusted
from ...values.finding import Finding
from ...values.fix import Fix, by_hand, on_host, run, steps, when
from ...values.quantities import join_words
from ..member.member_state import Member
from ..state import quorum
from . import differences
from .cause import MEMBER_LIST, at
from .evidence import ConnectionEvidence, MemberFacts
from .identity_rules import STATE_FLAG
from .setup import Port, Url, urls_in
from .sockets import as_address


def absent_voters_cause(evidence: ConnectionEvidence, member: MemberFacts) -> Finding | None:
    """Show the member list of an unready member, if all of the inventory's hosts are too few for its quorum."""
    is_list_shown = any(
        each.observed.members or each.observed.own_members for each in evidence.members.values()
    )
    if is_list_shown or evidence.untested or member.observed.may_be_serving:
        return None
    voters = [entry for entry in member.member_list if not entry.learner]
    needed = quorum(len(voters))
    if needed <= len(evidence.members):
        return None
    present = [each.entry_in(member.member_list) for each in evidence.members.values()]
    absent = join_words(_describe(entry) for entry in voters if entry not in present)
    problem = (
        f"{member.node} waits for {needed} of the {len(voters)} voters in its data, but no host of the inventory "
        f"runs {absent}"
    )
    fix = steps(
        "start what is missing, and add its host to `nodes`",
        "give initial-cluster-state existing to a member that was added later",
        when("only if it will never run", run("recover")),
    )
    return at(member, MEMBER_LIST, Finding("not-in-inventory", problem, fix))


def unjoined_cause(evidence: ConnectionEvidence, member: MemberFacts) -> Finding | None:
    """Name a listed voter that has never started. It has lost nothing, and can join even if the quorum needs its vote."""
    if member.has_data or member.setup.from_inventory or not _has_never_joined(evidence, member):
        return None
    unjoined = Finding("never-started", f"{member.node} is in the member list, but has never joined")
    if member.runs or member.fails_to_start:  # its log has the cause
        has_quorum = any(other.observed.health.serves_reads for other in evidence.others(member))
        return None if has_quorum else at(member, MEMBER_LIST, unjoined)
    return at(member, MEMBER_LIST, replace(unjoined, fix=_advise_joining(member)))


def _has_never_joined(evidence: ConnectionEvidence, member: MemberFacts) -> bool:
    """Ask the list of each voter that has started. An absent one may know better, unless the others have a quorum."""
    others = [other for other in evidence.others(member) if other.member_list]
    started = sum(entry.started and not entry.learner for entry in evidence.usual_member_list)
    is_known = 0 < started <= len(others) or any(other.observed.health.serves_reads for other in others)
    entries = (member.entry_in(other.member_list) for other in others)
    return is_known and all(entry and not (entry.started or entry.learner) for entry in entries)


def _advise_joining(member: MemberFacts) -> Fix:
    setup = member.setup
    if setup.flags.get(STATE_FLAG) != "existing":
        return by_hand(f"set {setup.place(STATE_FLAG)} to existing").then(run("status"))
    start = setup.runner.advise_start(member.node)
    return on_host(member.node, "sudo systemctl daemon-reload").then(start) if setup.runner.reloads else start


def _describe(entry: Member) -> str:
    urls = " ".join(entry.peer_urls)
    text = f"{entry.name} at {urls}" if entry.started else f"the member at {urls} (listed, but never started)"
    return untrusted.quotable(text)


def former_url_causes(evidence: ConnectionEvidence) -> list[Finding]:
    """Blame peer URLs that were changed only in the settings, if the other voters are too few for a quorum."""
    members = evidence.members.values()
    may_serve = any(
        member.observed.health.serves_reads or member.observed.may_be_serving for member in members
    )
    voters = [entry for entry in evidence.usual_member_list if not entry.learner]
    if may_serve or evidence.never_served or len(voters) < 2:
        return []
    moved = {member.node: urls for member in members if (urls := _former_urls(member, voters))}
    if len(voters) - len(moved) >= quorum(len(voters)):
        return []
    if not any(_is_seen_to_fail(evidence, url) for urls in moved.values() for url in urls):
        return []
    return [_former_url_cause(evidence, evidence.members[node], urls) for node, urls in moved.items()]


def _former_urls(member: MemberFacts, voters: Sequence[Member]) -> tuple[Url, ...]:
    """Return the stored peer URLs of a running member, if neither its settings nor its host have any of them."""
    entry = next((entry for entry in voters if entry.id == member.observed.data_member_id), None)
    if entry is None or member.setup.from_inventory or not member.runs:
        return ()

    def is_former(url: Url) -> bool:
        is_foreign = url.is_address and as_address(url.host) not in member.host.addresses
        return (url.is_local or is_foreign) and url not in member.setup.urls(Port.PEER.advertise)

    stored = urls_in(*entry.peer_urls)
    return stored if all(map(is_former, stored)) else ()


def _is_seen_to_fail(evidence: ConnectionEvidence, url: Url) -> bool:
    """Whether peers fail at this URL. NAT may forward any address but a local one, so etcd must have complained of it."""
    address_and_port = str(url).partition("://")[2]
    complaints = (each.text for member in evidence.members.values() for each in member.complaints)
    return url.is_local or any(f"dial tcp {address_and_port}" in text for text in complaints)


def _former_url_cause(evidence: ConnectionEvidence, member: MemberFacts, urls: Sequence[Url]) -> Finding:
    setting = differences.describe(member.setup, (), [Port.PEER.advertise])
    problem = f"the member list in the data still has {member.node} at {join_words(urls)}, where its peers do not reach it"
    recover = run("recover").which("rebuilds the cluster with the settings' URLs")
    details = (f"{setting}, but etcd reads that only at its first start",)
    finding = Finding(
        "new-address", problem, when("unless the listed address can work again", recover), details
    )
    return replace(at(member, MEMBER_LIST, finding), victims=frozenset(evidence.members))
