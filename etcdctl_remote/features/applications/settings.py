"""What an application's settings say about etcd, in one form for all applications. Pure."""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace

from ...observed.connectivity.routes import proxy_variable
from ...observed.connectivity.setup import Url
from ...values.basis import Basis
from ...values.finding import Clue, Finding
from ...values.fix import Fix, steps
from .client_port import Api


@dataclass(frozen=True)
class Setting:
    """One setting, spelled as in the application's configuration. It never holds a password."""

    name: str
    place: str
    """Its file and line, or where it belongs if it is not set."""
    value: str = ""

    def __str__(self) -> str:
        return f"{self.name}   ({self.place})"


def client_fault(
    code: str, problem: str, fix: Fix | str, setting: Setting | None = None, basis: Basis = Basis.CERTAIN
) -> Finding:
    """Give one reason why a client cannot use an endpoint. `setting` is the application's, unless the fault is elsewhere."""
    evidence = (Clue("setting", str(setting)),) if setting else ()
    return Finding(code, problem, steps(fix), basis=basis, evidence=evidence)


class BadSettings(Exception):
    """An application's settings do not even lead to an endpoint."""

    def __init__(self, fault: Finding) -> None:
        super().__init__(fault.problem)
        self.fault = fault


def bad_settings(problem: str, fix: str, setting: Setting) -> BadSettings:
    return BadSettings(client_fault("client-settings", problem, fix, setting))


class NotJudged(Exception):
    """An application's settings cannot be judged, or are not about etcd. The message says why."""


@dataclass(frozen=True)
class EtcdSettings:
    """How an application connects to one etcd cluster."""

    application: str
    api: Api
    section: Setting
    """The setting that chooses the API."""
    urls: tuple[Url, ...]
    endpoints: Setting
    scheme: Setting  # `endpoints` and `scheme` say where `urls` are set, so that advice can point there
    ca: Setting
    certificate: Setting
    key: Setting
    user: Setting | None = None
    """None if it has no setting for a login."""
    has_password: bool = False
    follows_members: bool = False
    """Whether the application uses `urls` only to ask for the members' advertised URLs, and then connects to those."""
    needs_root_ca: bool = False
    """Whether its CA file may need the root CA, because an intermediate one is not enough, as in Python before 3.13."""
    checks_ca: bool = True
    """Whether it checks who has signed the member's certificate, and its dates."""
    checks_name: bool = True
    always_loads_files: bool = False
    """Whether it loads its TLS files even for http."""
    proxies: Mapping[str, str] = field(default_factory=dict, repr=False)
    """The variables about proxies that it obeys."""

    def proxy_variable_for(self, url: Url) -> str:
        """Name the variable that sends a connection to a proxy, if any. grpc-go asks for that of https, also for http."""
        return proxy_variable(self.proxies, replace(url, scheme="https") if self.api is Api.GRPC else url)
