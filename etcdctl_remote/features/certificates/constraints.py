"""Name constraints of a CA: which names its leaves may not have (RFC 5280, 4.2.1.10)."""

from __future__ import annotations

import ipaddress
from collections.abc import Iterable, Iterator, Sequence

from cryptography import x509

from ...pki import chain
from ...pki.authority import alternative_names
from ...pki.profiles import Profile


def constraint_errors(ca: x509.Certificate, profiles: Iterable[Profile]) -> Iterator[str]:
    """Report the names in `profiles` that a CA forbids, each once."""
    limits = chain.extension(ca, x509.NameConstraints)
    if limits is None:
        return
    allowed = list(limits.permitted_subtrees or ())
    excluded = list(limits.excluded_subtrees or ())
    names = dict.fromkeys(name for profile in profiles for name in alternative_names(profile))
    if refused := [str(name.value) for name in names if not _is_permitted(name, allowed, excluded)]:
        yield f"forbids the names {', '.join(refused)} (nameConstraints)"


def _is_permitted(
    name: x509.GeneralName, allowed: Sequence[x509.GeneralName], excluded: Sequence[x509.GeneralName]
) -> bool:
    """Whether the constraints permit a name. A URI is permitted only if URIs are not constrained at all."""
    allowed_of_type = [limit for limit in allowed if type(limit) is type(name)]
    if isinstance(name, x509.UniformResourceIdentifier):
        return not allowed_of_type and not any(type(limit) is type(name) for limit in excluded)
    if allowed_of_type and not any(_within(name, limit) for limit in allowed_of_type):
        return False
    return not any(_within(name, limit) for limit in excluded)


def _within(name: x509.GeneralName, limit: x509.GeneralName) -> bool:
    if isinstance(name, x509.DNSName) and isinstance(limit, x509.DNSName):
        base = limit.value.lower().removeprefix(".")
        return not base or name.value == base or name.value.endswith(f".{base}")
    if isinstance(name, x509.IPAddress) and isinstance(limit, x509.IPAddress):
        network_types = (ipaddress.IPv4Network, ipaddress.IPv6Network)
        if isinstance(limit.value, network_types) and not isinstance(name.value, network_types):
            return name.value in limit.value  # x509.IPAddress can hold either an address or a network
    return False
