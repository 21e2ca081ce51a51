"""How a host was before its member got another release. Pure."""

from __future__ import annotations

from ...desired.host.hostspec import UNIT_PATH, release_dir
from ...desired.host.render import systemd
from ...desired.host.spec import DirSpec, FileSpec, HostSpec, LinkSpec
from ...desired.inventory.model import Version
from ...observed.state import HostState, UnitState
from ..rollout.desired_state import lasting


def as_it_was(spec: HostSpec, host: HostState, version: Version) -> HostSpec | None:
    """Say how a host is before `spec` is written over it; None where that is not what its etcd was started with.

    The inventory may have changed since: what it says now was never tried with this release. Certificates and
    keys have no text here, and need none: each set has a directory of its own, which stays.
    """
    seen = host.paths
    files = [
        FileSpec(each.path, was.text.encode(), was.mode, was.owner, was.group)
        for each in spec.files
        if (was := seen.get(each.path)) and was.text is not None
    ]
    links = [
        LinkSpec(each.path, was.target) for each in spec.links if (was := seen.get(each.path)) and was.target
    ]
    dirs = [
        DirSpec(each.path, was.mode, was.owner, was.group)
        for each in spec.dirs
        if (was := seen.get(each.path)) and was.kind == "directory"
    ]
    digest, unit = host.unit.digest, seen.get(UNIT_PATH)
    started = digest and unit and digest in (unit.text or "") and _has_flags_of(unit.text or "", host.unit)
    linked = f"{release_dir(version)}/etcd" in [link.target for link in links]
    whole = all(file.sha256 == seen[file.path].sha256 for file in files)
    if not (digest and started and linked and whole):
        return None
    return HostSpec(spec.node, tuple(dirs), tuple(files), tuple(links), digest)


def _has_flags_of(text: str, process: UnitState) -> bool:
    """Whether a unit has the command line of the process: edited by hand it still has our digest."""
    if process.flags is None:
        return True
    written = (line.strip().removesuffix(" \\") for line in text.splitlines())
    there = lasting(line for line in written if line.startswith(("--", '"--')))
    return there == set(map(systemd, lasting(process.flags)))
