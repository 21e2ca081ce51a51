"""etcd from each host's own package mirror (`release: {from: distribution}`): which build the hosts offer.

apt verifies the package against the mirror's signed lists. We only unpack it, so none of its scripts ever runs.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass

from .. import scripts
from ..desired.inventory.model import Version
from ..errors import UsageError
from ..observed.host.answer import BUILD
from ..remote.fleet import Fleet
from ..remote.host import Command, Host
from ..scripts import sections
from ..values import untrusted
from .acquire import Archive


@dataclass(frozen=True)
class Packages:
    """The package version that each host is to get, by node; only where it differs from what the host has."""

    builds: Mapping[str, str]


Source = Archive | Packages
"""Where the hosts of one architecture get a release from."""


@dataclass(frozen=True)
class Offer:
    """What one host's package manager would download."""

    build: str = ""
    """The package's version, such as 3.4.23-4+b4; empty if there is none."""
    newer: bool = False
    """Whether the offered build is newer than the build that was asked about."""
    trouble: str = ""
    """Why no build is offered, or why the package lists may be old."""

    @property
    def version(self) -> str:
        """etcd's own version in the build: without epoch, Debian revision and `+dfsg`."""
        match = re.match(r"(?:\d+:)?(\d+\.\d+\.\d+)", self.build)
        return match[1] if match else ""

    def __str__(self) -> str:
        if not self.build:
            return f"offers no etcd: {self.trouble}"
        offer = f"offers etcd {self.version} (etcd-server {self.build})"
        return f"{offer}; {self.trouble}" if self.trouble else offer


def ask_for_offer(host: Host, has: str = "", *, refresh: bool = False) -> Offer:
    """Ask which build a host offers. `has` is its present build, if any. `refresh` first updates its package lists."""
    words = (has, "refresh" if refresh else "")
    about = "ask the package manager for etcd"
    command = Command(scripts.load("install/offer"), words, about=about, writes=refresh, timeout=300)
    return read_offer(host.run(command).text)


def read_offer(output: str) -> Offer:
    """Read the output of `install/offer.sh`."""
    fields = {name: " ".join(lines) for name, lines in sections(output).items()}
    if fields.get("manager") != "apt":
        manager = untrusted.line(fields.get("manager") or "no known package manager", 40)
        return Offer(
            trouble=f"`from: distribution` supports only apt, and this host has {manager}; use `release.archive`"
        )
    update_error = ""
    if fields.get("failed"):
        update_error = f"`apt-get update` failed: {untrusted.line(fields['failed'], 300)}"
    if build := untrusted.matching(BUILD, fields.get("build")):
        return Offer(build, newer="newer" in fields, trouble=update_error)
    return Offer(
        trouble=update_error
        or "apt knows no package etcd-server; check its sources, and run `sudo apt-get update`"
    )


def choose_packages(
    fleet: Fleet, version: Version, has: Mapping[str, str | None], *, refresh: bool
) -> Packages:
    """Choose a build for each host that lacks the version, or has an older build of it.

    `has` is each host's build: None if the host lacks the version, and empty if its etcd did not come from a package.
    """
    offers = fleet.each(
        lambda host: ask_for_offer(host, has[host.name] or "", refresh=refresh),
        tuple(has),
        doing="look for etcd packages",
    )
    matching = {name: offer for name, offer in offers.items() if offer.version == str(version)}
    lacking = {
        name: str(offer) for name, offer in offers.items() if has[name] is None and name not in matching
    }
    if lacking:
        raise UsageError(
            f"the distribution does not offer etcd {version} on every host; nothing was changed",
            "choose the version that the hosts offer, or remove `release.from` to download etcd's own release",
            lacking,
        )
    return Packages({name: offer.build for name, offer in matching.items() if offer.newer})
