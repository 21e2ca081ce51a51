"""Read what `scripts/attach/find.sh` prints: every etcd on a host, running or not, and what runs it. Pure.

The output has sections such as `unit NAME`, `pod PATH` and `process PID`, with lines of `key=base64`. A process has the
key `contained` if it runs in a container. The output is untrusted. What cannot be read is left out.
"""

from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace

import yaml

from ....observed.host.addresses import read_network
from ....observed.host.answer import read_encoded_values
from ....remote.runners import ENGINES, MissingRunner, StaticPod, Unit
from ....scripts import sections
from .container_units import ContainerService, engine_command_of
from .containers import ORCHESTRATED, FoundContainer, read_container, read_volumes
from .found import FoundEtcd
from .pods import MANIFESTS, pod_name, read_pod, with_strays
from .processes import Facts, etcd_processes
from .services import FoundService, read_service, read_unit_without_settings

UNREADABLE = (ValueError, LookupError, TypeError, AttributeError, RecursionError, yaml.YAMLError)
OPENSHIFT_MANIFEST = "/etc/kubernetes/manifests/etcd-pod.yaml"


class HostScan:
    """The processes, units, pods and containers that `attach/find.sh` has found on one host."""

    def __init__(self, output: str) -> None:
        self._sections = sections(output)
        self.network = read_network(self._sections.get("network", []))
        self.processes = etcd_processes(output)
        services = (FoundService(name, facts) for name, facts in self._sections_of_kind("unit"))
        self.services = [service for service in services if service.is_valid]

    def candidates(self) -> Iterator[FoundEtcd]:
        """List static pods, then units, then containers without a unit. `on_platforms` covers k3s and the like."""
        for path, facts in self._sections_of_kind("pod"):
            with suppress(*UNREADABLE):
                etcd = read_pod(MANIFESTS[path], facts["manifest"], self.processes)
                yield with_strays(etcd, dict(self._other_manifests(MANIFESTS[path], facts["manifest"])))
        containers = list(self._containers())
        for service in self.services:
            with suppress(*UNREADABLE):
                yield from self._of_service(service, containers)
        yield from map(self._without_unit, containers)  # `_of_service` has removed those that a unit starts

    def bare_processes(self) -> Iterator[FoundEtcd]:
        """List the processes on the host itself, for an etcd that a person or an unknown supervisor has started."""
        for process in self.processes:
            if process.facts.keys().isdisjoint(("contained", "own_mounts")):
                with suppress(*UNREADABLE):
                    unknown = FoundEtcd(MissingRunner("", process.data), flags={}, managed_by_us=process.ours)
                    yield process.with_its_settings(unknown)

    def last_resorts(self, run_by: str) -> Iterator[FoundEtcd]:
        """List the units that give etcd no settings. They may be leftovers, so they count only if nothing else fits."""
        for service in self.services:
            with suppress(*UNREADABLE):
                if not service.platform and (etcd := read_unit_without_settings(service, run_by)):
                    yield etcd

    def unit_without_settings(self, name: str) -> FoundEtcd | None:
        """Return the member of a stopped unit that hides its settings in a script or a Compose file."""
        service = next((service for service in self.services if service.name == name), None)
        if service is None or not service.start.words or service.start.runs_etcd:
            return None
        if unit := self._container_service(service):
            return unit.without_settings()
        # `differs_from_unit` also stands for a setting that a script hides.
        return FoundEtcd(Unit(name), flags={}, differs_from_unit=("data-dir",), platform=service.platform)

    def unsupported(self) -> str:
        """Name the place of an etcd that we recognise but cannot attach to; empty if there is none."""
        in_containers = (process for process in self.processes if "contained" in process.facts)
        cgroups = [process.facts.get("cgroup", "") for process in in_containers]
        inspected = "".join(facts.get("inspect", "") for _, facts in self._sections_of_kind("container"))
        if f"pod {OPENSHIFT_MANIFEST}" in self._sections:
            return "OpenShift"
        is_in_pod = any("kubepods" in cgroup for cgroup in cgroups)
        if is_in_pod or any(label in inspected for label in ORCHESTRATED):
            return "a pod or container that may move between hosts"
        has_rootless_unit = any(unit.is_rootless for unit in self._container_services())
        if has_rootless_unit or any("/user.slice/" in cgroup for cgroup in cgroups):
            return "a rootless container"
        return ""

    def _other_manifests(self, pod: StaticPod, manifest: str) -> Iterator[tuple[str, FoundEtcd]]:
        """Read the other files that define the same pod, by path. kubelet, too, skips a file that it cannot read."""
        for _, facts in self._sections_of_kind("manifest"):
            with suppress(*UNREADABLE):
                if pod_name(facts["manifest"]) == pod_name(manifest):
                    yield facts["path"], read_pod(pod, facts["manifest"], self.processes)

    def _of_service(self, service: FoundService, containers: list[FoundContainer]) -> Iterator[FoundEtcd]:
        """Yield the members of a unit, and take its containers out of the list."""
        if unit := self._container_service(service):
            if unit.is_rootless:  # not supported
                return
            of_unit = unit.own_containers(containers)
            for container in of_unit:
                containers.remove(container)
                yield unit.etcd_in(container)
            if not of_unit and (etcd := unit.next_start()):
                yield etcd
        elif not service.platform and (etcd := read_service(service, self.processes)):
            yield etcd

    def _without_unit(self, container: FoundContainer) -> FoundEtcd:
        for unit in self._container_services():
            if unit.may_start(container):
                doubt = f"{unit.service.name} may start it again, but names neither its container nor its Compose file"
                return replace(container.etcd, why_stop_unsafe=doubt)
        return container.etcd

    def _container_services(self) -> Iterator[ContainerService]:
        return filter(None, map(self._container_service, self.services))

    def _container_service(self, service: FoundService) -> ContainerService | None:
        if any(service.runs(process) for process in self.processes if "contained" not in process.facts):
            return None  # the unit runs etcd directly on the host
        command = engine_command_of(service)
        return ContainerService(service, command, self._volumes(command.engine)) if command else None

    def _containers(self) -> Iterator[FoundContainer]:
        for engine in ENGINES:
            for _, facts in self._sections_of_kind(f"container {engine}"):
                with suppress(*UNREADABLE):
                    volumes = self._volumes(engine)
                    if container := read_container(engine, facts["inspect"], volumes, self.processes):
                        yield container

    def _volumes(self, engine: str) -> dict[str, str]:
        return dict(read_volumes(self._sections.get(f"volumes {engine}", ())))

    def _sections_of_kind(self, kind: str) -> Iterator[tuple[str, Facts]]:
        for heading, lines in self._sections.items():
            if heading.startswith(f"{kind} "):
                yield heading.removeprefix(f"{kind} "), read_encoded_values(lines)
