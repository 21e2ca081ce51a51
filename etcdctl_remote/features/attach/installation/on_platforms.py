"""Find the etcd of a platform such as k3s, whose unit does not tell etcd's settings."""

import posixpath
import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import replace

from ....engine.installation.discovery.candidates import UNREADABLE, HostScan
from ....engine.installation.discovery.found import FoundEtcd
from ....engine.installation.discovery.platforms import KnownPlatform
from ....engine.installation.discovery.pods import read_pod
from ....engine.installation.discovery.processes import EtcdProcess
from ....engine.installation.discovery.services import FoundService
from ....observed.host.owners_files import ROOT, read_files
from ....remote.host import Host
from ....remote.runners import Runner, StaticPod, Unit
from ....values import untrusted

_DATA_DIR = re.compile(r"""^\s*"?data-dir"?: *["']?(/[^"'\s]*)""", re.M)
"""The key in a config file of k3s or RKE2, which is YAML or JSON."""


def find_on_platforms(host: Host, scan: HostScan) -> Iterator[FoundEtcd]:
    for service in scan.services:
        if service.platform and (etcd := _find(host, service, service.platform, scan.processes)):
            yield replace(etcd, platform=service.platform)


def _find(
    host: Host, service: FoundService, platform: KnownPlatform, processes: Sequence[EtcdProcess]
) -> FoundEtcd | None:
    if process := next(filter(service.runs, processes), None):
        return process.with_its_settings(FoundEtcd(Unit(service.name), flags={}))
    root = _root(service, platform)  # no process of the unit is etcd, so look at the platform's files
    runner: Runner = Unit(service.name)
    if platform.manifest:  # RKE2 runs etcd as a static pod
        pod = StaticPod(f"{root}/{platform.manifest}")
        runner = pod
        with suppress(*UNREADABLE):
            manifest = read_files(host, ROOT, "whole", [pod.manifest])[pod.manifest]
            return read_pod(pod, manifest.decode(), processes)
    data = f"{root}/{platform.data}"
    config_file = f"{root}/{platform.config}"
    existing = read_files(host, ROOT, "exists", [config_file, f"{data}/member/snap/db"])
    if not existing:
        return None
    flags = {"config-file": config_file} if config_file in existing else {"data-dir": data}
    return FoundEtcd(runner, flags, cwd=data)


def _root(service: FoundService, platform: KnownPlatform) -> str:
    """Return the platform's own `data-dir`. The last wins, of: the default, the config files, `-d`, `--data-dir`."""
    flags = service.start.flags
    paths = [platform.root, *_DATA_DIR.findall(service.facts.get("config", ""))]
    paths += [flags[name].value for name in ("d", "data-dir") if name in flags]
    absolute = [path for path in paths if path.startswith("/")]
    return untrusted.clean(posixpath.normpath(absolute[-1]))
