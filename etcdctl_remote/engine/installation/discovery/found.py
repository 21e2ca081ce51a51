"""An etcd that was found on a host: what runs it, its settings, and where its files lie."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import PurePosixPath

from ....desired.etcd import settings
from ....observed.host.addresses import Addresses, HostNetwork
from ....observed.host.owners_files import UNREACHABLE, Reader
from ....remote.runners import ContainerUnit, MissingRunner, Runner, StaticPod
from . import config
from .platforms import KnownPlatform


@dataclass(frozen=True)
class StrayManifest:
    """A second file in kubelet's folder that defines the member's pod, such as `etcd.yaml.backup`."""

    path: str
    differences: tuple[str, ...] = ()
    """The flags that it sets differently, and `image` or `volumes`."""
    wins: bool = False
    """Whether the running etcd shows that kubelet has taken this file."""


@dataclass(frozen=True)
class FoundEtcd:
    """One etcd, as it runs or as it would start."""

    runner: Runner  # what starts it: a unit, a static pod or a container
    flags: config.Flags
    user: str = "0"
    """The name or ID of the user who reads its files. A container's user may be unable to reach them, so root does."""
    groups: tuple[str, ...] = ()
    """The groups that its unit adds to those of that user."""
    cwd: str = "/"
    pid: int = 0  # 0 if it is stopped
    mounts: Mapping[str, str] | None = None
    """The host's directory for each one in its container; None without a container."""
    container_address: str = ""
    """The address of its container, if that has a network of its own."""
    program: str = ""
    """The path in its unit, or the name of its image."""
    managed_by_us: bool = False
    differs_from_unit: tuple[str, ...] = ()
    """The flags that decide which data it uses, if its unit sets them to other values or hides them in a script."""
    next_urls: Mapping[str, str] = field(default_factory=dict)
    """The URLs that its unit has got since its start, by flag."""
    config_file: str = ""
    """The host's path of its `--config-file`, once `flags` are those of that file."""
    environment_files: Mapping[str, str] = field(default_factory=dict)
    """For each flag that is set in an `EnvironmentFile=`, the path of that file."""
    variables: Mapping[str, str] = field(default_factory=dict)
    """For each flag that its unit sets by a variable, the name of that variable."""
    shadowed: Mapping[str, str] = field(default_factory=dict)
    """For each flag that its unit also sets as a variable, the `EnvironmentFile=` with it; empty if in the unit."""
    variable_files: tuple[str, ...] = ()
    """The `EnvironmentFile=` that its unit names."""
    missing_files: tuple[str, ...] = ()
    """Those of them that do not exist."""
    unit_files: tuple[str, ...] = ()
    """The paths of its unit and then of its drop-ins."""
    has_own_network: bool = False
    """Whether its container does not use the host's addresses."""
    host_network: HostNetwork = field(default_factory=HostNetwork)
    mounts_unknown: bool = False
    """Whether a script's variables or a stopped engine hide some of its volumes."""
    container_user: str = ""
    """The ID of the user in its container, if known."""
    published_ports: tuple[int, ...] = ()
    platform: KnownPlatform | None = None  # the product that brings it, such as k3s
    why_stop_unsafe: str = ""
    runs_compose_project: bool = False
    fellow_members: tuple[str, ...] = ()
    """The names of the other members of its cluster on the same host."""
    former_data: str = ""
    """The inventory's data directory, if this etcd is stopped and its settings name another directory."""
    data_from_inventory: bool = False  # the host does not show its data directory
    why_settings_unknown: str = ""  # only set for a stopped etcd
    settings_fix: str = ""  # what to do by hand about `why_settings_unknown`
    stray_manifests: tuple[StrayManifest, ...] = ()
    is_wanted: bool = False
    """Whether systemd runs its unit, keeps trying to, or has given up only until the next boot."""
    rival_units: tuple[str, ...] = ()
    """The other units that want to run an etcd on its data."""

    @property
    def data(self) -> str:
        return self.flags["data-dir"]

    @property
    def reader(self) -> Reader:
        return Reader(self.user, self.groups, self.pid)

    @property
    def config_reader(self) -> Reader:
        """Like `reader`, but outside etcd's process, which may see an old copy of the config file that selects the data."""
        return Reader(self.user, self.groups)

    @property
    def has_volume(self) -> bool:
        """Whether the host can reach its data without its process."""
        return not self.data.startswith("/proc/")  # see `on_host`

    @property
    def is_wrapped(self) -> bool:
        """Whether the main process of its unit may be another one than etcd."""
        return self.mounts is not None or self.platform is not None

    @property
    def start_erases(self) -> bool:
        """Whether its platform's start script may delete the data, as it does with peers. Hidden settings may name peers."""
        hides_settings = self.mounts_unknown or self.data_from_inventory or bool(self.config_file)
        may_have_peers = hides_settings or "," in self.flags.get("initial-cluster", "")
        return self.platform is not None and self.platform.start_erases and may_have_peers

    @property
    def addresses(self) -> Addresses:
        return Addresses(self.flags, HostNetwork() if self.has_own_network else self.host_network)

    def without_settings(self, why: str, fix: str) -> FoundEtcd:
        """Return a member that cannot start. Its data counts as unreachable, like that of a stopped container."""
        flags = {"name": "default", "data-dir": f"{UNREACHABLE}data"}
        return replace(self, flags=flags, why_settings_unknown=why, settings_fix=fix)

    def is_run_by(self, key: str | None) -> bool:
        """Whether the key names its runner, or the container inside its unit."""
        runner = self.runner
        names_container = isinstance(runner, ContainerUnit) and key == f"{runner.engine}:{runner.container}"
        return names_container or key == runner.key

    def source_of(self, flag: str) -> str:
        """Name the file or the runner that decides a setting."""
        if self.config_file:
            return f"{self.config_file} (with a config file, etcd ignores its flags and its environment)"
        return self.environment_files.get(flag) or str(self.runner)

    def files_of(self, flag: str) -> Sequence[str]:
        """Name the files in which a setting may stand. An unset one belongs beside `name`."""
        placed_like = flag if flag in (*self.flags, *self.variables) else "name"
        if file := self.config_file or self.environment_files.get(placed_like):
            return (file,)
        return (self.runner.manifest,) if isinstance(self.runner, StaticPod) else self.unit_files

    def place_of(self, flag: str) -> str:
        """Name a setting and its file, such as `ETCD_NAME in /etc/default/etcd`. An unset one belongs beside `name`."""
        unit = self.unit_files[0] if len(self.unit_files) == 1 else str(self.runner)
        if self.pid and isinstance(self.runner, MissingRunner):
            unit = "the command that starts etcd"
        if flag not in settings.flags():  # etcd ignores unknown keys and variables
            return f"--{flag} in {unit}"
        if self.config_file:
            return f"{config.key_in_file(flag)} in {self.config_file}"
        variable = f"ETCD_{flag.upper().replace('-', '_')}"
        if flag in self.shadowed:
            return f"--{flag} in {unit} (also set as {variable} in {self.shadowed[flag] or unit})"
        placed_like = flag if flag in (*self.flags, *self.variables) else "name"
        if placed_like not in self.variables:
            return f"--{flag} in {unit}"
        return f"{self.variables.get(flag, variable)} in {self.environment_files.get(placed_like, unit)}"

    def on_host(self, path: str) -> str:
        """Translate a path that etcd sees into a path on the host.

        A container's file that is in no volume can be reached only while the container runs.
        """
        if self.mounts is None:
            return path
        return in_mounts(self.mounts, path) or f"/proc/{self.pid}/root{path}"


def in_mounts(mounts: Mapping[str, str], path: str) -> str:
    """Translate a path by the innermost mount that has it; empty if none has."""
    for inside in sorted(mounts, key=len, reverse=True):
        if PurePosixPath(path).is_relative_to(inside):
            return str(mounts[inside] / PurePosixPath(path).relative_to(inside))
    return ""
