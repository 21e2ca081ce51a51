"""Read Patroni's keys from etcd, and warn of versions of Patroni that fail with etcd. #N is an issue of Patroni's."""

import re
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing

from ... import scripts
from ...desired.inventory.model import Version
from ...engine.rollout.stability import SHORT_SETTLE, look_again
from ...engine.session.session import Session
from ...errors import Failed, Problem, error_text
from ...etcd.api.gateway import ERRORS, MemberApi
from ...observed.clients import patroni as scopes
from ...observed.clients.patroni_search import find_scopes
from ...observed.data import keys
from ...observed.state import ClusterState
from ...plan.step import Plan
from ...remote.host import Command, Host
from ...values.dangers import Circumstance, Danger
from ..auth import admin

_NEEDS_LOGIN = (Version(3, 4, 42), Version(3, 5, 28), Version(3, 6, 9))
"""The first etcd patches in which the member list and lease renewals need a login.

In exactly these three patches, only root may list the members.
"""
# The first patches of Patroni that log in for all requests, and those that keep the lease if etcd loses its leader.
_LOGS_IN = (Version(3, 3, 9), Version(4, 0, 8), Version(4, 1, 1))
_KEEPS_LEASE = (Version(3, 3, 10), Version(4, 0, 9), Version(4, 1, 3))
_RENEWS_TOKEN = Version(3, 2, 0)  # the first Patroni that logs in again when its token is stale
_STAYS_DENIED = (
    "is denied for up to 5 minutes after any change of etcd's users, as by `add-node`, and demotes its primary "
    f"(#2911): update it to {_RENEWS_TOKEN} or later, or run `patronictl pause` until it works again"
)


def ask[Answer](session: Session, question: Callable[[MemberApi], Answer], *, again: bool = True) -> Answer:
    """Ask the members that served when they were last seen, until one answers; Failed if none does.

    With `again`, the attempts are repeated for some seconds.
    """
    errors = {}

    def first_answer() -> list[Answer]:  # a list of one or none, because an answer may itself be None
        for node in serving_members(session):
            try:
                with closing(admin.connect_as_node(session, node, keys.LARGEST_ANSWER)) as etcd:
                    return [question(etcd)]
            except (*ERRORS, Problem) as error:
                errors[node] = error_text(node, error)
        return []

    def doubt(answers: list[Answer]) -> str:  # a reason to try again; empty to stop
        return "no member shows Patroni's keys" if again and errors and not answers else ""

    answers = look_again(first_answer, doubt, session.ui.tell, SHORT_SETTLE)
    if answers:
        return answers[0]
    raise Failed("etcd's keys cannot be read to look for Patroni", "see `health`", errors)


def require_scopes(session: Session, *, again: bool = True) -> scopes.Scopes:
    """Read Patroni's present keys; Failed if no member shows them. For `again`, see `ask`."""
    return ask(session, lambda etcd: find_scopes(etcd, session.contact.patroni_searches), again=again)


def read_scopes(session: Session) -> scopes.Scopes:
    """Read Patroni's present keys, even if `clients` has no Patroni. A failure is only reported: a repair must go on."""
    try:
        return require_scopes(session)
    except Failed as problem:
        if problem.hosts:
            session.ui.tell(problem.what)
        return {}


def serving_members(session: Session) -> list[str]:
    """Name the members that served when they were last seen."""
    return list(ClusterState(dict(session.contact.last_seen)).serving)


def warnings(session: Session, etcd: Version, *, auth: bool) -> Plan:
    """Compare each host's Patroni with an etcd version. A pair that cannot work is a danger, which must be confirmed."""
    plan = Plan("")
    uses_distribution_package = session.cluster.release.from_distribution
    for name, patroni_version in read_versions(session).items():
        if patroni_version is None:
            note = f"{name}: Patroni's version could not be read, so it was not compared with etcd's"
            plan = plan.with_notes([note])
            continue
        prefix = f"{name}: Patroni {patroni_version}"
        fatal = failures(patroni_version, etcd, debians=uses_distribution_package) if auth else ()
        plan = plan.with_dangers(Danger(Circumstance.LOCKS_OUT, f"{prefix} {why}") for why in fatal)
        plan = plan.with_notes(f"{prefix} {why}" for why in weaknesses(patroni_version, auth=auth))
    return plan


def stale_token_warnings(session: Session) -> Plan:
    """Warn before a change of etcd's users, which makes every JWT token stale."""
    return Plan("").with_dangers(
        Danger(Circumstance.LOCKS_OUT, f"{name}: Patroni {patroni} {_STAYS_DENIED}")
        for name, patroni in read_versions(session).items()
        if patroni and patroni < _RENEWS_TOKEN
    )


def read_versions(session: Session) -> dict[str, Version | None]:
    """Read the version on each host of a Patroni client that can be reached."""
    names = {
        host.name for client in session.cluster.clients if client.kind == "patroni" for host in client.hosts
    }
    fleet = session.fleet
    if names:
        fleet, _ = session.client_hosts()
    answers = fleet.spread({name: host for name, host in fleet.hosts.items() if name in names}, read_version)
    return {name: answer if isinstance(answer, Version) else None for name, answer in answers.items()}


def read_version(host: Host) -> Version | None:
    command = Command(scripts.load("patroni/patroni"), about="read Patroni's version", writes=False)
    match = re.search(r"patroni ([0-9]{1,4}\.[0-9]{1,4}\.[0-9]{1,4})", host.run(command).text)
    return Version.parse(match[1]) if match else None


def failures(patroni: Version, etcd: Version, *, debians: bool = False) -> Iterator[str]:
    """Say why this pair does not work with auth on.

    `debians` means Debian's build of etcd, whose 3.5 has the JSON gateway of 3.6.
    """
    update = "update Patroni to 3.3.9, 4.0.8, 4.1.1 or a later patch first"
    first_with_new_gateway = Version(3, 5, 0) if debians else Version(3, 6, 0)
    if etcd in _NEEDS_LOGIN:  # exactly these patches, not later ones
        yield f"cannot list the members of etcd {etcd}, which allows that only to root: choose a later etcd patch"
    elif _includes_change(etcd, _NEEDS_LOGIN) and not _includes_change(patroni, _LOGS_IN):
        yield f"does not log in for all requests, as etcd {etcd} demands, and will demote its primary (#3573): {update}"
    elif etcd >= first_with_new_gateway and not _includes_change(patroni, _LOGS_IN):
        yield f"does not understand when this etcd {etcd} asks for a login, and will demote its primary (#3525): {update}"


def weaknesses(patroni: Version, *, auth: bool) -> Iterator[str]:
    """Say what may go wrong with this version of Patroni, with any version of etcd."""
    if auth and patroni < _RENEWS_TOKEN:
        yield _STAYS_DENIED
    if not _includes_change(patroni, _KEEPS_LEASE):
        yield (
            "may demote its primary if etcd loses its leader during a lease renewal (#3407); "
            "3.3.10, 4.0.9 and 4.1.3 fix that"
        )


def _includes_change(version: Version, first_patches: Sequence[Version]) -> bool:
    """Whether a version has a change, given the first patch with it in each minor version."""
    same_minor = (patch for patch in first_patches if patch.minor_version == version.minor_version)
    return version >= next(same_minor, first_patches[-1])  # an unlisted minor has it only if it is newer
