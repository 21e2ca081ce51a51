"""A unit that runs etcd in a container. The unit starts the member, and the volumes say where its files are. Pure."""

import posixpath
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from ....observed.host.owners_files import UNREACHABLE
from ....remote.runners import ContainerUnit
from ....values import untrusted
from . import config
from .containers import FoundContainer, Volumes, container_flags, user_id
from .engine_command import EngineCommand, read_engine_command
from .found import FoundEtcd
from .platforms import platform_of_container
from .services import FoundService

_PROJECT_FOLDER_LABEL = "com.docker.compose.project.working_dir"
_DELETES_VOLUMES = re.compile(r" down\b[^;\n]* (-v|--volumes)\b| volume (rm|prune)\b")  # as `compose down -v`


def engine_command_of(service: FoundService) -> EngineCommand | None:
    """Find the call of Docker or Podman: the unit's own command, or else the last in the script that it starts."""
    script = re.sub(r"""["']|\$@""", "", service.facts.get("script", ""))  # drop quotes and `$@`
    lines = [service.start.words, *map(str.split, reversed(script.splitlines()))]
    return next(filter(None, map(read_engine_command, lines)), None)


@dataclass(frozen=True)
class ContainerService:
    """A unit that starts some container."""

    service: FoundService
    command: EngineCommand
    volumes: Volumes

    def own_containers(self, containers: Sequence[FoundContainer]) -> list[FoundContainer]:
        """Select the containers that this unit starts. One that runs while the unit is stopped was started by hand."""
        return [
            container
            for container in containers
            if container.runner.engine == self.command.engine
            and not (container.etcd.pid and self.service.is_idle)
            and self._starts(container)
        ]

    def may_start(self, container: FoundContainer) -> bool:
        """Whether this unit may be what keeps a container running: it runs, and we cannot see which containers it starts."""
        command = self.command
        if self.service.shown("MainPID") == "0" or container.runner.engine != command.engine:
            return False
        if command.verb == "up":  # Compose; a project folder of `/` means that the unit names none
            return _PROJECT_FOLDER_LABEL in container.labels and self._project_folder == "/"
        is_named = command.value("--name") or command.image
        return self._has_variables and not is_named

    @property
    def is_rootless(self) -> bool:
        return self.command.engine == "podman" and self.service.shown("User") not in ("", "0", "root")

    def etcd_in(self, container: FoundContainer) -> FoundEtcd:
        """Describe the etcd in a container that this unit starts, with the unit as its runner.

        If the container is stopped and the unit would create one with other data, describe that next container instead.
        """
        name = container.runner.name
        runner = replace(self._runner, container=name, engine_has_log=container.engine_has_log)
        etcd = replace(container.etcd, runner=runner, why_stop_unsafe=self._why_stop_unsafe)
        if self.command.verb == "start":  # the unit reuses this container, with all its volumes
            return etcd
        mounts = {  # a new container would not get the anonymous volumes
            path: source
            for path, source in (etcd.mounts or {}).items()
            if path not in container.anonymous_volumes
        }
        etcd = replace(etcd, mounts=mounts, runs_compose_project=self.command.verb == "up")
        next_start = self.next_start()
        if next_start is None or (self._has_variables and not _has_known_data_dir(next_start)):
            return etcd
        differences = tuple(_differences(etcd, container.declared_flags, next_start))
        if differences and not etcd.pid:
            return replace(next_start, runner=runner)
        return replace(etcd, differs_from_unit=differences)

    def next_start(self) -> FoundEtcd | None:
        """Return the member that the unit would create; None if its command does not show etcd's settings."""
        command = self.command
        words = [command.value("--entrypoint"), *command.arguments]
        flags = container_flags(command.image, words, list(self._environment()))
        if not (command.image and flags):
            return None
        has_named_volume = any("/" not in source for _, source in command.mounts())
        return FoundEtcd(
            self._runner,
            flags,
            cwd=untrusted.clean(command.value("-w", "--workdir") or "/"),
            mounts=dict(self._mounts()),
            program=command.image,
            has_own_network=command.value("--net", "--network") != "host",
            container_user=user_id(command.value("-u", "--user")),
            platform=platform_of_container(command.image),
            why_stop_unsafe=self._why_stop_unsafe,
            mounts_unknown=self._has_variables or (has_named_volume and not self.volumes),
        )

    def without_settings(self) -> FoundEtcd:
        """Return an etcd that this unit runs, with no flags and no volumes because they are unknown."""
        return FoundEtcd(
            self._runner,
            flags={},
            mounts={},
            platform=platform_of_container(self.command.image),
            why_stop_unsafe=self._why_stop_unsafe,
            runs_compose_project=self.command.verb == "up",
        )

    @property
    def _runner(self) -> ContainerUnit:
        return ContainerUnit(self.service.unit, self.command.engine)

    @property
    def _has_variables(self) -> bool:  # a shell's, whose values we cannot know
        return any("$" in word for word in (*self.command.options, *self.command.arguments))

    @property
    def _why_stop_unsafe(self) -> str:
        service = self.service
        commands = f"{service.facts['show']};{service.properties};{service.facts.get('script', '')}"
        deletes = _DELETES_VOLUMES.search(commands)
        return "its unit deletes volumes when it stops or starts" if deletes else ""

    def _starts(self, container: FoundContainer) -> bool:
        command = self.command
        if container.labels.get("PODMAN_SYSTEMD_UNIT") == self.service.name:
            return True
        if command.verb == "start":
            return container.runner.name in command.options
        if command.verb == "up":
            in_foreground = {"-d", "--detach", "--wait"}.isdisjoint(command.options)
            return in_foreground and container.labels.get(_PROJECT_FOLDER_LABEL) == self._project_folder
        if name := command.value("--name"):
            return name == container.runner.name
        has_its_mounts = dict(self._mounts()).items() <= (container.etcd.mounts or {}).items()  # a subset
        return has_its_mounts and self.next_start() is not None

    @property
    def _project_folder(self) -> str:
        command = self.command
        folder = command.value("--project-directory") or posixpath.dirname(command.value("-f", "--file"))
        return posixpath.normpath(posixpath.join(self.service.cwd, command.value("cd"), folder))  # `cd DIR`

    def _mounts(self) -> Iterator[tuple[str, str]]:
        for target, source in self.command.mounts():
            if source.startswith(("/", ".")):
                directory = posixpath.normpath(posixpath.join(self.service.cwd, source))
                yield untrusted.clean(target), untrusted.clean(directory)
            elif source in self.volumes:
                yield untrusted.clean(target), self.volumes[source]

    def _environment(self) -> Iterator[str]:
        """Yield `NAME=value` entries. A bare name passes the unit's own variable on."""
        settings = self.service.start.variables.values()
        unit_variables = {setting.variable: setting.value for setting in settings}
        for path in self.command.values("--env-file"):
            yield from map(str.strip, self.service.facts.get(f"env-file {path}", "").splitlines())
        for entry in self.command.values("-e", "--env"):
            yield entry if "=" in entry else f"{entry}={unit_variables.get(entry, '')}"


def _has_known_data_dir(etcd: FoundEtcd) -> bool:
    return "data-dir" in etcd.flags and not etcd.on_host(etcd.data).startswith(UNREACHABLE)


def _differences(running: FoundEtcd, created_with: config.Flags, next_start: FoundEtcd) -> Iterator[str]:
    """Name what would give the next container other data than the running one has."""
    yield from config.deciding_differences(created_with, next_start.flags)
    paths = [running.flags["data-dir"]] if "data-dir" in running.flags else list(running.mounts or ())
    same_process = replace(next_start, pid=running.pid)  # paths outside volumes contain the pid
    if any(running.on_host(path) != same_process.on_host(path) for path in paths):
        yield "volume"
