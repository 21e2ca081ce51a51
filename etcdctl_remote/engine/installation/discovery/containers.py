"""Read what Docker and Podman say about their containers and volumes. Pure."""

import json
import posixpath
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from ....remote.runners import Container
from ....values import untrusted
from . import config
from .found import FoundEtcd
from .platforms import platform_of_container
from .processes import EtcdProcess

Volumes = Mapping[str, str]
"""The host's directory of each volume, by its name."""
ORCHESTRATED = {"io.kubernetes.pod.name", "com.docker.swarm.task.id", "com.hashicorp.nomad.alloc_id"}
"""The labels of containers that may move to another host."""
_TOOL = re.compile(r"(.*/)?(etcdctl|etcdutl|grpc-proxy|gateway)")  # such a word means: no member


@dataclass(frozen=True)
class FoundContainer:
    """A container with etcd, running or not."""

    runner: Container
    etcd: FoundEtcd
    declared_flags: config.Flags
    """The settings that it was created with. A script in the image may add more."""
    labels: Mapping[str, str]
    engine_has_log: bool
    anonymous_volumes: tuple[str, ...]
    """The paths inside it that a new container would find empty."""


def read_volumes(lines: Sequence[str]) -> Iterator[tuple[str, str]]:
    """Yield names with directories. A volume that is mounted only while its container runs is left out."""
    for line in lines:
        # A line is NAME|DRIVER|MOUNTPOINT|TYPE|DEVICE, where the last two are the volume's options.
        # A plain volume has neither, and lies at MOUNTPOINT. A bind volume lies at DEVICE.
        match untrusted.clean(line).replace("<no value>", "").split("|"):
            case [name, "local", directory, "", ""] | [name, "local", _, "" | "none" | "bind", directory]:
                yield name, directory


def read_container(
    engine: str, inspected: str, volumes: Volumes, processes: Sequence[EtcdProcess]
) -> FoundContainer | None:
    """Read the output of `inspect`; None if the container has no member, or may move to another host."""
    (details,) = json.loads(inspected)
    runner = Container(engine, untrusted.matching(untrusted.MEMBER, details["Name"].removeprefix("/")))
    labels = details["Config"].get("Labels") or {}
    if not runner.name or ORCHESTRATED & labels.keys():
        return None
    declared = _declared_etcd(runner, details, volumes)  # from the container's settings, not its process
    etcd = declared
    for process in processes:
        if process.pid == details["State"]["Pid"] or details["Id"] in process.facts["cgroup"]:
            running = process.with_its_settings(declared)
            etcd = replace(running, user="0", container_user=process.status("Uid"))  # root reads its files
    command = [details["Path"], *details["Args"]]
    may_hold_data = etcd.mounts and not any(map(_TOOL.fullmatch, command))
    if not (etcd.pid or etcd.flags or may_hold_data):
        return None
    log_driver = details["HostConfig"].get("LogConfig", {}).get("Type")
    # The engine names an anonymous volume with 64 hex digits.
    anonymous = (mount for mount in details["Mounts"] if untrusted.SHA256.fullmatch(mount.get("Name", "")))
    return FoundContainer(
        runner,
        etcd,
        declared_flags=declared.flags,
        labels=labels,
        engine_has_log=log_driver not in ("journald", "passthrough", "none"),
        anonymous_volumes=tuple(posixpath.normpath(mount["Destination"]) for mount in anonymous),
    )


def container_flags(image: str, command: Sequence[str], environment: Sequence[str]) -> dict[str, str]:
    """Work out etcd's settings in a container; none if it runs a tool or a proxy."""
    if any(map(_TOOL.fullmatch, command)):
        return {}
    flags = config.from_command(command, environment)
    if platform := platform_of_container(image, next(iter(command), "")):
        flags.setdefault("data-dir", platform.data)
    return {name: value for name, value in flags.items() if "$" not in value}  # `$` is a shell's variable


def user_id(user: str) -> str:
    """Return the user ID in `USER[:GROUP]`; empty for a user name, because only the image knows its ID."""
    name = user.partition(":")[0]
    return name if name.isdecimal() else ""


def _declared_etcd(runner: Container, details: Mapping[str, Any], volumes: Volumes) -> FoundEtcd:
    settings = details["Config"]
    host_settings = details["HostConfig"]
    image = str(settings["Image"])
    networks = (details["NetworkSettings"].get("Networks") or {}).values()
    addresses = [network["IPAddress"] for network in networks if network.get("IPAddress")]
    return FoundEtcd(
        runner,
        container_flags(image, [details["Path"], *details["Args"]], settings["Env"] or ()),
        cwd=untrusted.clean(settings.get("WorkingDir") or "/"),
        mounts=dict(_mounts(details["Mounts"], volumes)),
        container_address=untrusted.clean(addresses[0]) if addresses else "",
        program=image,
        has_own_network=host_settings.get("NetworkMode") != "host",
        container_user=user_id(settings.get("User") or "0"),
        published_ports=tuple(_published_ports(host_settings.get("PortBindings") or {})),
        platform=platform_of_container(image, details["Path"], settings.get("Labels") or ()),
        why_stop_unsafe="a stop would delete its container (--rm)" if host_settings.get("AutoRemove") else "",
    )


def _mounts(mounts: Sequence[Mapping[str, Any]], volumes: Volumes) -> Iterator[tuple[str, str]]:
    for mount in mounts:
        source = volumes.get(mount["Name"]) if mount["Type"] == "volume" else mount["Source"]
        if source:
            yield untrusted.clean(posixpath.normpath(mount["Destination"])), untrusted.clean(source)


def _published_ports(bindings: Mapping[str, Any]) -> Iterator[int]:
    for listeners in filter(None, bindings.values()):
        yield from (int(listener["HostPort"]) for listener in listeners if listener["HostPort"].isdecimal())
