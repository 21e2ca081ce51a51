"""Compare the addresses that a host has with those that its member is known by. Pure.

An address that the host lacks is no fault by itself: behind NAT or a load balancer, a member advertises one.
Names, the loopback and 0.0.0.0 are never judged.
"""

import re
from collections.abc import Collection, Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from ipaddress import IPv4Interface, IPv6Interface, ip_address, ip_interface
from urllib.parse import urlsplit

from ...values import untrusted

CLIENT_URLS = "advertise-client-urls"
PEER_URLS = "initial-advertise-peer-urls"
_LISTENERS = ("listen-client-urls", "listen-client-http-urls", "listen-peer-urls", "listen-metrics-urls")
_SETTINGS = (*_LISTENERS, CLIENT_URLS, PEER_URLS, "initial-cluster")


@dataclass(frozen=True)
class HostNetwork:
    """The addresses of a host; none if they are unknown."""

    interfaces: tuple[IPv4Interface | IPv6Interface, ...] = ()
    binds_any: bool = False
    """Whether programs may listen on an address that the host lacks (`ip_nonlocal_bind`), as for keepalived."""


@dataclass(frozen=True)
class Addresses:
    """A member's settings, and the network of its host. If the network is unknown, no address counts as absent."""

    flags: Mapping[str, str]
    network: HostNetwork

    def urls(self, flag: str) -> list[str]:
        entries = (entry.rpartition("=")[2] for entry in self.flags.get(flag, "").split(","))  # [NAME=]URL
        return [url for entry in entries if (url := untrusted.url(entry.strip().rstrip("/")))]

    def in_settings(self, *flags: str) -> set[str]:
        return addresses_in(url for flag in flags for url in self.urls(flag))

    def settings_with(self, address: str) -> list[str]:
        return [flag for flag in _SETTINGS if address in self.in_settings(flag)]

    def absent(self, names: Iterable[str]) -> set[str]:
        """Select the addresses that the host does not have."""
        if not self.network.interfaces:
            return set()
        return _routable(names) - {str(interface.ip) for interface in self.network.interfaces}

    @property
    def unbindable(self) -> set[str]:
        """The addresses that etcd is told to listen on, but cannot."""
        return set() if self.network.binds_any else self.absent(self.in_settings(*_LISTENERS))

    def doubtful(self, known_by: Iterable[str]) -> set[str]:
        """Find the member's peer addresses that the host does not have, and that are unlikely to be addresses of a NAT.

        `known_by` are addresses under which others know the member. If the host has all that its settings advertise to
        peers, it uses no NAT, so every absent address counts. Otherwise only those in one of the host's own subnets do.
        """
        advertised = self.in_settings(PEER_URLS)
        absent = self.absent({*known_by, *advertised})
        if advertised and not self.absent(advertised):
            return absent
        return {address for address in absent if self._own_in_subnet_of(address)}

    def successor(self, former: str) -> str:
        """Name the host's only address that can replace `former`; empty if there is none, or several.

        A public address never replaces a private one.
        """
        old = ip_address(former)
        alike = _routable(
            str(interface.ip)
            for interface in self.network.interfaces
            if interface.version == old.version and interface.ip.is_private == old.is_private
        )
        candidates = self._own_in_subnet_of(former) or alike
        return candidates.pop() if len(candidates) == 1 else ""

    def missing_from_certificate(self, flag: str, names: Collection[str]) -> tuple[str, ...]:
        """List the host's addresses in the https URLs of `flag` that an outdated certificate with these `names` lacks.

        Outdated means that it names an address which the host does not have, and fits no URL but the loopback's.
        """
        urls = [url for url in self.urls(flag) if urlsplit(url).scheme == "https"]
        hosts = {urlsplit(url).hostname for url in urls} - {"localhost", "127.0.0.1", "::1"}
        advertised = addresses_in(urls)
        fits_a_url = not (hosts | advertised).isdisjoint(names)
        if not self.absent(names) or fits_a_url:
            return ()
        return tuple(sorted(advertised - self.absent(advertised)))

    def _own_in_subnet_of(self, address: str) -> set[str]:
        return {
            str(interface.ip)
            for interface in self.network.interfaces
            if ip_address(address) in interface.network
        }


def read_network(lines: Collection[str]) -> HostNetwork:
    """Read the output of `ip -o addr`, and the values of `ip_nonlocal_bind`."""
    interfaces = []
    for text in re.findall(r" inet6? ([0-9a-f.:/]+)", "\n".join(lines)):
        with suppress(ValueError):
            interfaces.append(ip_interface(text))
    return HostNetwork(tuple(interfaces), binds_any="1" in lines)


def addresses_in(urls: Iterable[str]) -> set[str]:
    """Collect the IP addresses in these URLs that another host could connect to."""
    return _routable(urlsplit(untrusted.url(url)).hostname or "" for url in urls)


def _routable(names: Iterable[str]) -> set[str]:
    routable = set()
    for name in names:
        with suppress(ValueError):
            address = ip_address(name)
            if not (address.is_loopback or address.is_unspecified or address.is_link_local):
                routable.add(str(address))
    return routable
