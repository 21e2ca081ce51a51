"""Ask a member's client port which of etcd's APIs it serves, each by a request that changes nothing."""

from collections.abc import Callable, Mapping
from contextlib import closing, suppress
from dataclasses import dataclass, field
from enum import StrEnum

from ...errors import describe_error
from ...etcd.api.gateway import ERRORS, STATUS, Denied, Disabled, Gateway
from ...etcd.api.grpc import Grpc
from ...etcd.api.responses import DIAL_SECONDS
from ...local.background import start_in_background
from ...observed.certificates.tls import HTTP1, HTTP2, unverified_context
from ...observed.clients.accounts import auth_is_on
from ...observed.connectivity.attempt import Reach, Reply, connect, open_tunnel
from ...observed.connectivity.setup import Port, Url
from ...pki.authority import Credential
from ...remote.host import Host, Tunnel
from ...values import untrusted


class Api(StrEnum):
    GRPC = "grpc"
    GATEWAY = "gateway"
    V2 = "v2"

    @property
    def label(self) -> str:
        return {Api.GRPC: "gRPC", Api.GATEWAY: "JSON gateway", Api.V2: "v2"}[self]


class ApiState(StrEnum):
    """The result of a request. A denial by etcd's auth counts as an answer."""

    ANSWERS = "answers"
    OFF = "is off"
    FAILS = "fails"
    UNTRIED = "was not tried"


@dataclass(frozen=True)
class ApiAnswer:
    state: ApiState = ApiState.UNTRIED
    error: str = ""
    """etcd's error message, if the request failed."""


@dataclass(frozen=True)
class ClientPort:
    """The results of one host's requests to one client URL."""

    greeting: Reply = field(default_factory=lambda: Reply(Reach.UNTRIED))  # to a gRPC client's first bytes
    apis: Mapping[Api, ApiAnswer] = field(default_factory=dict)
    """Empty if we could not connect."""

    def answer(self, api: Api) -> ApiAnswer:
        return self.apis.get(api, ApiAnswer())


@dataclass(frozen=True)
class PortClient:
    """Connects from a host to a client URL at one of its addresses, with our certificate if we have one."""

    host: Host
    url: Url
    address: str
    own: Credential | None  # our certificate and key

    def greet(self) -> Reply:
        return connect(self.host, Port.CLIENT, self.url, self.address, self.own)

    def ask_all(self) -> ClientPort:
        greeting = self.greet()
        may_serve_only_http1 = greeting.is_garbled and not self.url.has_tls
        if not (greeting.outcome is Reach.OK or may_serve_only_http1):
            return ClientPort(greeting)
        requests = {Api.GRPC: self._ask_grpc, Api.GATEWAY: self._ask_gateway, Api.V2: self._ask_v2}
        pending = {api: start_in_background(self._answer, request) for api, request in requests.items()}
        return ClientPort(greeting, {api: answer.result() for api, answer in pending.items()})

    def needs_login(self) -> bool | None:
        """Whether etcd's auth is on; None if the member does not tell."""
        with suppress(*ERRORS), closing(self._open()) as tunnel:
            return auth_is_on(self._grpc(tunnel))
        return None

    def _answer(self, request: Callable[[Tunnel], object]) -> ApiAnswer:
        try:
            with closing(self._open()) as tunnel:
                request(tunnel)
        except Disabled:
            return ApiAnswer(ApiState.OFF)
        except Denied:
            pass  # a denial shows that the API answers
        except ERRORS as error:
            return ApiAnswer(ApiState.FAILS, untrusted.quotable(describe_error(error), 200))
        return ApiAnswer(ApiState.ANSWERS)

    def _ask_grpc(self, tunnel: Tunnel) -> None:
        self._grpc(tunnel).ask(STATUS, {})

    def _ask_gateway(self, tunnel: Tunnel) -> None:
        self._http(tunnel).ask(STATUS, {})

    def _ask_v2(self, tunnel: Tunnel) -> None:
        if not self._http(tunnel).get("/v2/members").startswith('{"members"'):
            raise Disabled

    def _open(self) -> Tunnel:
        return open_tunnel(self.host, self.address, self.url.port)

    def _grpc(self, tunnel: Tunnel) -> Grpc:
        context = unverified_context(self.own, HTTP2) if self.url.has_tls else None
        return Grpc(tunnel, context, self.address, DIAL_SECONDS)

    def _http(self, tunnel: Tunnel) -> Gateway:
        context = unverified_context(self.own, HTTP1) if self.url.has_tls else None
        return Gateway(tunnel, context, self.address, DIAL_SECONDS)
