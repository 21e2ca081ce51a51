"""Read the manifest of a static pod. Pure."""

import posixpath
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any

import yaml

from ....remote.runners import KUBEADM_ETCD, StaticPod
from ....values import untrusted
from . import config
from .found import FoundEtcd, StrayManifest
from .processes import EtcdProcess

MANIFESTS = {  # the pod for each path of a manifest; a pod is stopped by moving its manifest away
    KUBEADM_ETCD.manifest: KUBEADM_ETCD,
    KUBEADM_ETCD.stopped_manifest: replace(KUBEADM_ETCD, stopped=True),
}


def read_pod(pod: StaticPod, manifest: str, processes: Sequence[EtcdProcess]) -> FoundEtcd:
    """Take the settings from the manifest, because kubelet restarts a pod whose manifest changes."""
    spec = yaml.safe_load(manifest)["spec"]
    container = {entry["name"]: entry for entry in spec["containers"]}["etcd"]
    environment = [f"{entry['name']}={entry.get('value', '')}" for entry in container.get("env", ())]
    flags = config.from_command([*container.get("command", ()), *container.get("args", ())], environment)
    return FoundEtcd(
        replace(pod, patience=_seconds_until_killed(container), probes=tuple(_probes(container))),
        flags,
        pid=next((process.pid for process in processes if process.flags == flags), 0),
        mounts=dict(mounts_of(spec, container)),
        program=str(container["image"]),
    )


def pod_name(manifest: str) -> tuple[str, str]:
    """Return the namespace and the name. Of all files that agree in both, kubelet runs only one."""
    metadata = yaml.safe_load(manifest).get("metadata") or {}
    return metadata.get("namespace", "default"), metadata.get("name", "")


def with_strays(etcd: FoundEtcd, strays: Mapping[str, FoundEtcd]) -> FoundEtcd:
    """Add the other manifests of the pod, by path. If the running etcd comes from one of them, take its settings."""
    winner = None if etcd.pid else next((stray for stray in strays.values() if stray.pid), None)
    manifests = tuple(
        StrayManifest(untrusted.line(path), tuple(_differences(etcd, stray)), wins=stray is winner)
        for path, stray in strays.items()
    )
    return replace(winner or etcd, stray_manifests=manifests)


def _differences(etcd: FoundEtcd, other: FoundEtcd) -> Iterator[str]:
    flags = {flag for flag, _ in etcd.flags.items() ^ other.flags.items()}
    yield from (untrusted.quotable(f"--{flag}", 60) for flag in sorted(flags))
    if etcd.program != other.program:
        yield "image"
    if etcd.mounts != other.mounts:
        yield "volumes"


def mounts_of(spec: Mapping[str, Any], container: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    volumes = {
        volume["name"]: volume["hostPath"]["path"]
        for volume in spec.get("volumes") or ()
        if "hostPath" in volume
    }
    for mount in container.get("volumeMounts") or ():
        if mount["name"] in volumes:
            source = posixpath.join(volumes[mount["name"]], mount.get("subPath", ""))
            yield untrusted.clean(mount["mountPath"]), untrusted.clean(source)


def _seconds_until_killed(container: Mapping[str, Any]) -> float | None:
    """Return the seconds without an answer after which kubelet may kill the container; None without a liveness probe."""
    probe = container.get("livenessProbe")
    if not probe:
        return None
    failures = int(probe.get("failureThreshold", 3))  # 3 and 10 are Kubernetes' defaults
    return (failures - 1) * float(probe.get("periodSeconds", 10))  # the first probe may fail at once


def _probes(container: Mapping[str, Any]) -> Iterator[str]:
    """Describe the probes whose failure stops a container. A probe may give its port by name."""
    ports = {entry.get("name"): entry.get("containerPort") for entry in container.get("ports") or ()}
    for kind in filter(container.get, ("startupProbe", "livenessProbe")):
        if request := container[kind].get("httpGet"):
            port = ports.get(request.get("port"), request.get("port"))
            target = untrusted.quotable(f"{request.get('path', '/')} on port {port}", 100)
            yield f"{kind} ({target})"
        else:
            yield kind
