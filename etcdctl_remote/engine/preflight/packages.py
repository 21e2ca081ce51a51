"""Find distribution packages whose scripts would act on our etcd.

A package with the same unit name restarts or stops our etcd at each update, without a safety check. Some delete its
data and its user when they are purged. Debian's does both, and can still be purged after it was removed.
"""

import re
from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass

from ... import scripts
from ...desired.inventory.model import ClusterSpec
from ...plan.step import Plan
from ...remote.fleet import Fleet
from ...remote.host import Command
from ...values.groups import grouped

_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9+._:-]{0,99}")
"""Valid package names. The name becomes part of a command that we suggest."""
_CONTROLS_ETCD = re.compile(
    r"(systemctl|service|systemd-update-helper|deb-systemd-invoke|invoke-rc\.d)\s[^#]*(?<![\w@.-])etcd(?:\.service)?(?![\w@.-])"
)
"""A command that controls the service `etcd` or `etcd.service`, but not one such as `etcd-proxy`."""
_DELETES_USER = re.compile(r"\b(userdel|deluser)\s")


@dataclass(frozen=True)
class Package:
    """A package that would act on an etcd that is not its own."""

    manager: str  # `dpkg` or `rpm`
    name: str
    restarts: bool = False
    deletes: tuple[str, ...] = ()
    """What the package would delete: this cluster's directories, and `the user NAME`."""

    def __str__(self) -> str:
        effects = []
        if self.restarts:
            effects.append("updating it restarts etcd without a safety check, and removing it stops etcd")
        if self.deletes:
            effects.append(
                f"{'purging' if self.manager == 'dpkg' else 'removing'} it deletes {' and '.join(self.deletes)}"
            )
        return f"the package {self.name} treats this cluster's etcd as its own: {'; '.join(effects)}"

    @property
    def fix(self) -> str:
        """Say how to remove the package without running its scripts."""
        if self.manager == "rpm":
            return f"`sudo rpm -e --noscripts {self.name}` removes the package without harming the cluster"
        return (
            f"`sudo rm /var/lib/dpkg/info/{self.name}.p*` deletes the package's scripts. After that, "
            f"`sudo apt-get purge {self.name}` removes the package without harming the cluster"
        )


def read_packages(cluster: ClusterSpec, lines: Iterable[str]) -> tuple[Package, ...]:
    """Parse lines `MANAGER PACKAGE SCRIPT_LINE`, and say what each package would do to this cluster's etcd."""
    script_lines: dict[tuple[str, str], list[str]] = {}
    for line in lines:
        manager, _, rest = line.partition(" ")
        name, _, script_line = rest.partition(" ")
        if manager in ("dpkg", "rpm") and _NAME.fullmatch(name):
            script_lines.setdefault((manager, name), []).append(script_line)
    packages = (
        Package(
            manager,
            name,
            restarts=any(map(_CONTROLS_ETCD.search, script)),
            deletes=tuple(dict.fromkeys(_find_deletions(cluster, script))),
        )
        for (manager, name), script in script_lines.items()
    )
    return tuple(package for package in packages if package.restarts or package.deletes)


def _find_deletions(cluster: ClusterSpec, script: Iterable[str]) -> Iterator[str]:
    """Name our directories and user if the script removes them. Removing a parent directory counts too."""
    for line in script:
        if re.search(r"\brm\s", line):
            # The absolute paths in the line: `rm -rf /data/etcd/*` gives /data/etcd.
            removed = [path.rstrip("/*") for path in re.findall(r"(?<![\w.])/[^\s;'\"|&)]+", line)]
            for path in (*cluster.paths.directories, cluster.paths.config):
                if any(f"{path}/".startswith(f"{parent}/") for parent in removed if parent):
                    yield path
        if _DELETES_USER.search(line) and re.search(rf"\s{re.escape(cluster.user)}(\s|;|$)", line):
            yield f"the user {cluster.user}"


def with_package_warnings(
    plan: Plan, cluster: ClusterSpec, fleet: Fleet, names: Collection[str] | None = None
) -> Plan:
    return plan.with_notes(package_warnings(cluster, fleet, names))


def package_warnings(cluster: ClusterSpec, fleet: Fleet, names: Collection[str] | None = None) -> list[str]:
    """Return a note for each package that would act on etcd on these hosts (default: all). It names its hosts."""
    about = "look for etcd packages"
    command = Command(scripts.load("preflight/packages"), (cluster.paths.data,), about=about, writes=False)
    hosts = fleet.hosts if names is None else fleet.among(names).hosts
    answers, _ = fleet.ask(
        hosts, lambda host: read_packages(cluster, host.run(command).text.splitlines()), about
    )
    hosts_by_package = grouped((package, name) for name, packages in answers.items() for package in packages)
    return [
        f"{', '.join(host_names)}: {package}. {package.fix}"
        for package, host_names in hosts_by_package.items()
    ]
