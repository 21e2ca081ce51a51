"""What the members' settings say of each other. Any setting may be the mistake that keeps a cluster from forming. Pure."""

from collections import Counter
from collections.abc import Collection, Iterator, Mapping
from itertools import combinations
from urllib.parse import SplitResult, urlsplit

from ...desired.inventory import value_checks
from ...engine.installation.discovery.config import Flags
from ...values import untrusted


def own_url(flags: Flags) -> SplitResult:
    """Return the first peer URL that a member advertises."""
    urls = flags.get("initial-advertise-peer-urls", "http://localhost:2380")
    return urlsplit(untrusted.url(urls.partition(",")[0]))


def is_local(url: SplitResult | None) -> bool:
    return url is not None and value_checks.is_local(url.hostname or "")


def initial_members(flags: Flags) -> Iterator[tuple[str, SplitResult]]:
    """Yield the names and URLs in a member's `initial-cluster`, which is `NAME=URL,NAME=URL`."""
    for name, text in map(untrusted.name_and_value, flags.get("initial-cluster", "").split(",")):
        if url := untrusted.url(text):
            yield name, urlsplit(url)


def are_peers(settings: Collection[Flags]) -> bool:
    """Whether in every pair of members, at least one has the other in its `initial-cluster`."""

    def lists(first: Flags, second: Flags) -> bool:
        address = own_url(second).netloc  # if both have the same, such as localhost, that proves nothing
        listed = (url.netloc for _, url in initial_members(first))
        return address != own_url(first).netloc and address in listed

    return all(lists(first, second) or lists(second, first) for first, second in combinations(settings, 2))


def shared_names(settings: Collection[Flags]) -> set[str]:
    return {name for name, count in Counter(flags["name"] for flags in settings).items() if count > 1}


def name_by_url(flags: Flags, peers: Mapping[str, SplitResult]) -> str:
    """Look up a member's own URL in `peers`, and return its name there; empty if it is not listed."""
    return next((name for name, url in peers.items() if url == own_url(flags)), "")


def disputed_names(settings: Collection[Flags]) -> set[str]:
    """Find the members that advertise one host, while some `initial-cluster` lists them only at other hosts.

    A name that several members have is left out, because the name is the mistake then.
    """

    def is_disputed_by(member: Flags, other: Flags) -> bool:
        hosts = {url.hostname for name, url in initial_members(other) if name == member["name"]}
        return bool(hosts) and own_url(member).hostname not in hosts

    disputed = (member for member in settings if any(is_disputed_by(member, other) for other in settings))
    return {member["name"] for member in disputed} - shared_names(settings)
