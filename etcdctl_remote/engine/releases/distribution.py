"""etcd from each host's own package mirror (`release: {from: distribution}`): which build the hosts offer.

A *build* is a package's version: 3.4.23-4+b4 is a build of etcd 3.4.23.
apt verifies the package against the mirror's signed lists. We only unpack it, so none of its scripts ever runs.
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass

from ... import scripts
from ...desired.inventory.model import Version
from ...errors import UsageError
from ...observed.host.answer import BUILD
from ...remote.fleet import Fleet
from ...remote.host import Command, Host
from ...values import untrusted
from .acquire import Archive


@dataclass(frozen=True)
class Packages:
    """The build to install, by node. A host that needs no newer build is left out."""

    builds: Mapping[str, str]


Source = Archive | Packages
"""Where the hosts of one architecture get a release from."""


@dataclass(frozen=True)
class Offer:
    """What one host's package manager would download."""

    build: str = ""
    """Empty if there is no package."""
    newer: bool = False
    """Whether the offered build is newer than the one that the host has; also true if the host has none."""
    trouble: str = ""
    """Why no build is offered, or why the package lists may be old."""

    @property
    def version(self) -> str:
        """etcd's own version in the build: `1:3.5.16+dfsg-4` gives 3.5.16."""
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
    """Read the sections of `install/offer.sh`: `manager`, `failed`, `build`, and `newer`, which is a mere flag."""
    fields = {name: " ".join(lines) for name, lines in scripts.sections(output).items()}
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
    no_package = "apt knows no package etcd-server; check its sources, and run `sudo apt-get update`"
    return Offer(trouble=update_error or no_package)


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
    unavailable = {
        name: str(offer) for name, offer in offers.items() if has[name] is None and name not in matching
    }
    if unavailable:
        raise UsageError.unchanged(
            f"the distribution does not offer etcd {version} on every host",
            "choose the version that the hosts offer, or remove `release.from` to download etcd's own release",
            unavailable,
        )
    return Packages({name: offer.build for name, offer in matching.items() if offer.newer})
