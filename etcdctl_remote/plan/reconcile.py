"""The steps that bring one host from its observed state to the desired one. Pure."""

import difflib
from collections.abc import Iterable, Iterator
from dataclasses import replace
from functools import lru_cache

from ..desired.host.spec import DirSpec, FileSpec, HostSpec, LinkSpec
from ..desired.layout import Layout
from ..observed.data.location import directory, has_other_files
from ..observed.host.file_state import PathState
from ..observed.state import HostState
from ..values.quantities import join_first
from .step import Step
from .steps.node import InstallUnit, LoadUnit, WriteFiles

FIRST_FILES = "write certificates and keys, etcd's directories and etcdctl.sh"
"""The title for a blank host. It gets twenty paths, which would tell a new user nothing."""


def files(desired: HostSpec, host: HostState, loads: Iterable[str] = ()) -> list[Step]:
    """Return the steps that bring directories, files, links and the unit to the desired state.

    The unit goes last: it must never name a file that is not there yet.
    `loads` names other changes that etcd loads at its next start, such as a new version.
    """
    changed_units = files_to_write([spec for spec in desired.files if spec.path == Layout.UNIT], host)
    other_files = [spec for spec in desired.files if spec.path != Layout.UNIT]
    writes = write_steps(desired.node, host, other_files, desired.dirs, desired.links)
    is_blank = not any(spec.path in host.paths for spec in desired.files)
    steps: list[Step] = [replace(step, title=FIRST_FILES) if is_blank else step for step in writes]
    if changed_units:
        unit = changed_units[0]
        diff = diffs(host, changed_units)
        lint = not desired.has_default_unit
        steps.append(InstallUnit(desired.node, unit, diff, lint=lint, loads=tuple(loads), is_first=is_blank))
    elif host.unit.needs_reload or host.unit.enabled != "enabled":
        steps.append(LoadUnit(desired.node))
    return steps


def write_steps(
    node: str,
    host: HostState,
    files: Iterable[FileSpec],
    dirs: Iterable[DirSpec] = (),
    links: Iterable[LinkSpec] = (),
) -> Iterator[WriteFiles]:
    """Yield the step that writes the files, directories and links that differ; nothing if none differs."""
    dirs = tuple(
        spec
        for spec in dirs
        if _dir_differs(spec, directory(host, spec.path)) and not _keeps_mode(spec, host)
    )
    links = tuple(spec for spec in links if _link_differs(spec, host.paths.get(spec.path)))
    changed_files = files_to_write(files, host)
    if dirs or changed_files or links:
        paths = [spec.path for group in (changed_files, links, dirs) for spec in group]
        diff = diffs(host, changed_files, links, dirs)
        yield WriteFiles(
            node, f"write {join_first(paths, 3)}", files=changed_files, dirs=dirs, links=links, diff=diff
        )


def files_to_write(files: Iterable[FileSpec], host: HostState) -> tuple[FileSpec, ...]:
    """Return the files that are missing or differ."""
    return tuple(spec for spec in files if _file_differs(spec, host.paths.get(spec.path)))


def unit_step(node: str, unit: FileSpec, host: HostState) -> InstallUnit:
    """Return the step that writes a unit as it is given, and has systemd read it."""
    return InstallUnit(node, unit, diffs(host, [unit]))


def _dir_differs(desired: DirSpec, present: PathState | None) -> bool:
    if present is None:
        return True
    holds_others_files = desired.shared and present.foreign_entries
    may_keep_permissions = (holds_others_files and _can_stay(desired, present)) or desired.keeps_permissions
    if may_keep_permissions and not present.has_deleted_owner:  # a new user could get a deleted owner's id
        return False
    expected = ("directory", desired.mode, desired.owner, desired.group)
    return (present.kind, present.mode, present.owner, present.group) != expected


def _keeps_mode(desired: DirSpec, host: HostState) -> bool:
    """Whether a data directory keeps its mode, so that other programs can still read their files in it.

    The data stays private, because etcd gives its own subdirectories a strict mode.
    """
    present = directory(host, desired.path)
    if present is None or present.owner != desired.owner:
        return False
    only_owner_writes = present.mode & 0o722 == 0o700  # the owner has rwx, and nobody else has w
    return only_owner_writes and has_other_files(host, desired.path)


def _can_stay(desired: DirSpec, present: PathState) -> bool:
    """Whether a directory can stay as it is: root's files are safe in it, and those who need them have access."""
    all_may_enter = desired.mode & 0o001
    return present.holds_files_for("" if all_may_enter else desired.group)  # "" stands for any user


def _link_differs(desired: LinkSpec, present: PathState | None) -> bool:
    return present is None or present.target != desired.target


def _file_differs(desired: FileSpec, present: PathState | None) -> bool:
    expected = ("file", desired.sha256, desired.mode, desired.owner, desired.group)
    return (
        present is None
        or (present.kind, present.sha256, present.mode, present.owner, present.group) != expected
    )


def diffs(
    host: HostState, files: Iterable[FileSpec], links: Iterable[LinkSpec] = (), dirs: Iterable[DirSpec] = ()
) -> str:
    """Show what writing these would change on a host."""
    parts = [_file_diff(spec, host.paths.get(spec.path)) for spec in files]
    for link in links:
        present = host.paths.get(link.path)
        old_target = f"{present.target} " if present and present.target else ""
        parts.append(f"{link.path}: {old_target}→ {link.target}")
    parts += [f"{folder.path}/: {folder.mode:04o} {folder.owner}:{folder.group}" for folder in dirs]
    return "\n".join(part for part in parts if part)


def _file_diff(desired: FileSpec, present: PathState | None) -> str:
    """Show the change of one file. For a private key, show only that it changes."""
    rights = f"{desired.mode:04o} {desired.owner}:{desired.group}"
    if desired.secret:
        return f"{desired.path}: {rights} (private key, not shown)"
    if present is not None and present.sha256 == desired.sha256:
        return f"{desired.path}: {present.mode:04o} {present.owner}:{present.group} → {rights}"
    if desired.path.endswith((".crt", ".crl")):
        return f"{desired.path}: {rights} sha256 {desired.sha256[:16]}"
    before = (present.text or "") if present else ""
    name = desired.path if present else f"{desired.path} (new, {rights})"
    diff = _unified_diff(before, desired.data.decode("utf-8", "replace"), desired.path, name)
    return diff or f"{desired.path}: {rights} (only line endings differ)"


@lru_cache(maxsize=256)
def _unified_diff(before: str, after: str, old_name: str, new_name: str) -> str:
    """Compare two texts. The result is cached, because a run plans the same hosts again and again."""
    lines = difflib.unified_diff(
        before.splitlines(), after.splitlines(), old_name, new_name, lineterm="", n=2
    )
    return "\n".join(lines)
