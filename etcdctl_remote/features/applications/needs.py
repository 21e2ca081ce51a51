"""What any client needs to use the cluster, for the end of `check`."""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass

from ...engine.installation.choice import installation_of
from ...engine.session.session import Session
from ...errors import Problem
from ...observed.certificates.verification import usable_as
from ...observed.host.findings import CheckResult, Grade
from ...values.fix import Fix, by_hand, run, see
from .client_port import Api, ApiState
from .members import MemberDemands

GATEWAY_USERS = "Patroni's etcd3, APISIX and other clients that use HTTP need it"


@dataclass(frozen=True)
class ClientNeeds:
    """The members that answered, all advertised URLs, and an etcdctl command that works on the first member's host."""

    members: Sequence[MemberDemands]
    endpoints: tuple[str, ...]
    etcdctl: str


def client_needs(session: Session, members: Sequence[MemberDemands]) -> ClientNeeds | None:
    """Return None if no member has let us in."""
    reached = [member for member in members if member.url]  # `url` is only set if a request succeeded
    if not reached:
        return None
    endpoints = tuple(str(url) for member in members for url in member.advertised)
    etcdctl = ""
    with suppress(Problem):
        etcdctl = installation_of(session).etcdctl_command(reached[0].node, "endpoint", "health")
    return ClientNeeds(reached, endpoints, etcdctl)


def gateway_warnings(members: Sequence[MemberDemands]) -> Iterator[CheckResult]:
    for member in members:
        answer = member.port.answer(Api.GATEWAY)
        if answer.state in (ApiState.OFF, ApiState.FAILS):
            error = f" ({answer.error})" if answer.error else ""
            problem = f"its JSON gateway {answer.state}{error}. {GATEWAY_USERS}"
            yield CheckResult(member.node, "gateway", Grade.WARN, problem, advise_gateway(member))


def advise_gateway(member: MemberDemands) -> Fix:
    """Say how to make a member's gateway work. The gateway connects to its member with the server's certificate."""
    setup = member.setup
    if http_urls := setup.urls("listen-client-http-urls"):
        return by_hand(
            f"etcd serves it only at {http_urls[0]}, so give them that URL, and Patroni also use_proxies: true"
        )
    if member.port.answer(Api.GATEWAY).state is ApiState.OFF:
        if setup.from_inventory:
            return by_hand("set `settings: {enable-grpc-gateway: true}` in the inventory").also(run("deploy"))
        return by_hand(f"set {setup.place('enable-grpc-gateway')} to true").also(run("restart"))
    chain = member.port.greeting.chain
    if not (chain and member.needs_certificate):
        return see("logs", node=member.node, level="warn").which("shows why it fails")
    uses = f"it connects to etcd with {setup.file('cert-file')}"
    if not usable_as(chain[0], "client"):
        return by_hand(f"{uses}, so issue that again with the usage clientAuth too")
    return by_hand(f"{uses}, which etcd must accept from a client")
