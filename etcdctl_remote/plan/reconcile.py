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


def files(want: HostSpec, now: HostState, loads: Iterable[str] = ()) -> list[Step]:
    """Return the steps that bring directories, files, links and the unit to the desired state.

    The unit goes last: it must never name a file that is not there yet.
    """
    unit = differing([spec for spec in want.files if spec.path == Layout.UNIT], now)
    plain = [spec for spec in want.files if spec.path != Layout.UNIT]
    steps: list[Step] = [*writing(want.node, now, plain, want.dirs, want.links)]
    if unit:
        diff = _diffs(unit, (), (), now)
        return [*steps, InstallUnit(want.node, unit[0], diff, lint=not want.stock, loads=tuple(loads))]
    if now.unit.needs_reload or now.unit.enabled != "enabled":
        steps.append(LoadUnit(want.node))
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


def _dir_differs(want: DirSpec, now: PathState | None) -> bool:
    if now is None:
        return True
    if not now.orphan and (want.kept or (want.shared and now.others and _does(want, now))):
        return False
    wanted = ("directory", want.mode, want.owner, want.group)
    return (now.kind, now.mode, now.owner, now.group) != wanted


def _keeps_mode(want: DirSpec, now: HostState) -> bool:
    """Whether others may go on reading their files in a data directory. etcd closes its own subdirectories."""
    seen = directory(now, want.path)
    fit = seen and seen.owner == want.owner and seen.mode & 0o722 == 0o700
    return bool(fit) and has_other_files(now, want.path)


def _does(want: DirSpec, now: PathState) -> bool:
    """Whether a directory can stay as it is: root's files are safe in it, and those who need them have access."""
    return now.holds_files_for("" if want.mode & 1 else want.group)


def _link_differs(want: LinkSpec, now: PathState | None) -> bool:
    return now is None or now.target != want.target


def _file_differs(want: FileSpec, now: PathState | None) -> bool:
    wanted = ("file", want.sha256, want.mode, want.owner, want.group)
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


def _file_diff(want: FileSpec, now: PathState | None) -> str:
    """Show the change of one file. For a private key, show only that it changes."""
    rights = f"{want.mode:04o} {want.owner}:{want.group}"
    if want.secret:
        return f"{want.path}: {rights} (private key, not shown)"
    if now is not None and now.sha256 == want.sha256:
        return f"{want.path}: {now.mode:04o} {now.owner}:{now.group} → {rights}"
    if want.path.endswith((".crt", ".crl")):
        return f"{want.path}: {rights} sha256 {want.sha256[:16]}"
    before = (now.text or "").splitlines() if now else []
    after = want.data.decode("utf-8", "replace").splitlines()
    name = want.path if now else f"{want.path} (new, {rights})"
    shown = "\n".join(difflib.unified_diff(before, after, want.path, name, lineterm="", n=2))
    return shown or f"{want.path}: {rights} (only line endings differ)"
