"""The steps that bring one host from its observed state to the desired one. Pure."""

from __future__ import annotations

import difflib
from collections.abc import Iterable, Iterator

from ..desired.host.spec import DirSpec, FileSpec, HostSpec, LinkSpec
from ..desired.layout import Layout
from ..observed.data.location import directory, has_other_files
from ..observed.host.file_state import PathState
from ..observed.state import HostState
from .step import Step
from .steps.node import InstallUnit, LoadUnit, WriteFiles, titles
from .steps.timer import InstallTimer


def files(desired: HostSpec, now: HostState, loads: Iterable[str] = ()) -> list[Step]:
    """Return the steps that bring directories, files, links and the unit to the desired state.

    The unit goes last: it must never name a file that is not there yet.
    """
    unit = differing([spec for spec in desired.files if spec.path == Layout.UNIT], now)
    plain = [spec for spec in desired.files if spec.path != Layout.UNIT]
    steps: list[Step] = [*writing(desired.node, now, plain, desired.dirs, desired.links)]
    if unit:
        diff = _diffs(unit, (), (), now)
        return [*steps, InstallUnit(desired.node, unit[0], diff, lint=not desired.stock, loads=tuple(loads))]
    if now.unit.needs_reload or now.unit.enabled != "enabled":
        steps.append(LoadUnit(desired.node))
    return steps


def writing(
    node: str,
    now: HostState,
    files: Iterable[FileSpec],
    dirs: Iterable[DirSpec] = (),
    links: Iterable[LinkSpec] = (),
) -> Iterator[WriteFiles]:
    """Yield the step that writes those of these that differ; nothing if none differs."""
    dirs = tuple(
        spec for spec in dirs if _dir_differs(spec, directory(now, spec.path)) and not _keeps_mode(spec, now)
    )
    links = tuple(spec for spec in links if _link_differs(spec, now.paths.get(spec.path)))
    plain = differing(files, now)
    if dirs or plain or links:
        paths = [spec.path for group in (plain, links, dirs) for spec in group]
        yield WriteFiles(node, f"write {titles(paths)}", plain, dirs, links, _diffs(plain, links, dirs, now))


def differing(files: Iterable[FileSpec], now: HostState) -> tuple[FileSpec, ...]:
    """Return the files that are missing or differ."""
    return tuple(spec for spec in files if _file_differs(spec, now.paths.get(spec.path)))


def timer_step(node: str, units: tuple[FileSpec, ...], now: HostState) -> InstallTimer:
    """Return the step that writes a service and its timer, and starts the timer."""
    return InstallTimer(node, units, _diffs(differing(units, now), (), (), now))


def unit_step(node: str, unit: FileSpec, now: HostState) -> InstallUnit:
    """Return the step that writes a unit as it is given, and has systemd read it."""
    return InstallUnit(node, unit, _diffs((unit,), (), (), now))


def _dir_differs(desired: DirSpec, now: PathState | None) -> bool:
    if now is None:
        return True
    if not now.orphan and (desired.kept or (desired.shared and now.others and _does(desired, now))):
        return False
    wanted = ("directory", desired.mode, desired.owner, desired.group)
    return (now.kind, now.mode, now.owner, now.group) != wanted


def _keeps_mode(desired: DirSpec, now: HostState) -> bool:
    """Whether others may go on reading their files in a data directory. etcd closes its own subdirectories."""
    seen = directory(now, desired.path)
    fit = seen and seen.owner == desired.owner and seen.mode & 0o722 == 0o700
    return bool(fit) and has_other_files(now, desired.path)


def _does(desired: DirSpec, now: PathState) -> bool:
    """Whether a directory can stay as it is: root's files are safe in it, and those who need them have access."""
    return now.holds_files_for("" if desired.mode & 1 else desired.group)


def _link_differs(desired: LinkSpec, now: PathState | None) -> bool:
    return now is None or now.target != desired.target


def _file_differs(desired: FileSpec, now: PathState | None) -> bool:
    wanted = ("file", desired.sha256, desired.mode, desired.owner, desired.group)
    return now is None or (now.kind, now.sha256, now.mode, now.owner, now.group) != wanted


def _diffs(
    files: Iterable[FileSpec], links: Iterable[LinkSpec], dirs: Iterable[DirSpec], now: HostState
) -> str:
    parts = [_file_diff(spec, now.paths.get(spec.path)) for spec in files]
    for link in links:
        was = now.paths.get(link.path)
        parts.append(f"{link.path}: {was.target + ' ' if was and was.target else ''}→ {link.target}")
    parts += [f"{each.path}/: {each.mode:04o} {each.owner}:{each.group}" for each in dirs]
    return "\n".join(part for part in parts if part)


def _file_diff(desired: FileSpec, now: PathState | None) -> str:
    """Show the change of one file. For a private key, show only that it changes."""
    rights = f"{desired.mode:04o} {desired.owner}:{desired.group}"
    if desired.secret:
        return f"{desired.path}: {rights} (private key, not shown)"
    if now is not None and now.sha256 == desired.sha256:
        return f"{desired.path}: {now.mode:04o} {now.owner}:{now.group} → {rights}"
    if desired.path.endswith((".crt", ".crl")):
        return f"{desired.path}: {rights} sha256 {desired.sha256[:16]}"
    before = (now.text or "").splitlines() if now else []
    after = desired.data.decode("utf-8", "replace").splitlines()
    name = desired.path if now else f"{desired.path} (new, {rights})"
    shown = "\n".join(difflib.unified_diff(before, after, desired.path, name, lineterm="", n=2))
    return shown or f"{desired.path}: {rights} (only line endings differ)"
