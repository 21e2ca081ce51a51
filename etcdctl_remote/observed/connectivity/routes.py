"""How a host would reach a URL: its name resolution, its routes, and etcd's proxy variables. Only reads."""

import ipaddress
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass

from ... import scripts
from ...pki.profiles import Address
from ...remote.host import Command, Host
from ...values import untrusted
from ..host.owners_files import Reader
from .setup import Url
from .sockets import as_address


@dataclass(frozen=True)
class IpRoute:
    """One address that a name resolves to."""

    address: Address
    source: Address | None = None
    """The address from which the host connects there; None if unknown."""
    exists: bool = True
    hosts_line: str = ""
    """The number of the line in /etc/hosts that gives this address for the name."""


Routes = Mapping[str, tuple[IpRoute, ...]]
"""The routes of each name. A name that does not resolve has none."""


def ask(host: Host, reader: Reader, names: Collection[str]) -> Routes:
    """Resolve names as etcd's process, the `reader`, would: it may have an /etc/hosts of its own."""
    values = (*reader.arguments, *names)
    command = Command(scripts.load("connectivity/routes"), values, "look up routes", writes=False, timeout=10)
    return parse(host.run(command).text, names)


def parse(output: str, names: Collection[str]) -> Routes:
    sections = scripts.sections(output)
    resolved = {
        name: tuple(_routes(name, sections.get("routes", ()), sections.get("hosts", ()))) for name in names
    }
    literal_addresses = {  # an IP address stands for itself, even if the script printed nothing about it
        name: (IpRoute(address),) for name in names if (address := as_address(name)) and not resolved[name]
    }
    return resolved | literal_addresses


def _routes(name: str, lines: Sequence[str], hosts_lines: Sequence[str]) -> Iterator[IpRoute]:
    for line in lines:
        # NAME ADDRESS SOURCE, padded in case words are missing. SOURCE is `none` if there is no route.
        line_name, text, source, *_ = *line.split(), "", "", ""
        if line_name == name and (address := as_address(text)):
            number = _hosts_line(name, address, hosts_lines)
            yield IpRoute(address, as_address(source), exists=source != "none", hosts_line=number)


def _hosts_line(name: str, address: Address, lines: Sequence[str]) -> str:
    for line in lines:
        number, entry = untrusted.name_and_value(line, ":")  # NUMBER:ADDRESS NAME… # COMMENT
        first, *names = entry.partition("#")[0].lower().split() or [""]
        if number.isdecimal() and as_address(first) == address and name in names:
            return number
    return ""


def proxy_variable(environment: Mapping[str, str], url: Url) -> str:
    """Name the variable that sends a connection to a proxy, by the rules of Go; empty for a direct connection."""
    variables = (f"{url.scheme.upper()}_PROXY", f"{url.scheme}_proxy")
    exceptions = environment.get("NO_PROXY") or environment.get("no_proxy", "")
    if url.is_local or any(_no_proxy_covers(entry.strip().lower(), url) for entry in exceptions.split(",")):
        return ""
    return next((variable for variable in variables if environment.get(variable)), "")


def _no_proxy_covers(entry: str, url: Url) -> bool:
    entry = entry.removesuffix(f":{url.port}").strip("[]")
    if entry == "*":
        return True
    if address := as_address(url.host):
        with suppress(ValueError):
            return address in ipaddress.ip_network(entry, strict=False)
        return False
    domain = entry.removeprefix("*").removeprefix(".")
    return bool(domain) and (url.host == entry or url.host.endswith(f".{domain}"))
