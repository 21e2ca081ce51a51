"""Notice an edit of `etcd.service.j2`, and refuse one that takes the guard against a start without data away."""

import hashlib
import re
from functools import cache

from ...errors import UsageError
from ...values.fix import NO_FIX, Fix, run, steps, when
from ..layout import Layout
from . import render
from .spec import Platform

RELEASED = "b31de9a94d4c6dde22160abf0f08a0ca023b90901cf262b7814b309d0752ce33"
"""The `essence` of the template that members with a digest of its inputs alone run. Never change it."""
_WITHOUT_EFFECT = re.compile(r"$|[#;]|(Description|Documentation)=")


@cache
def is_edited() -> bool:
    return essence(render.unit_source()) != RELEASED


def with_edit_as_suspect(fix: Fix | str) -> Fix:
    """Extend the fix for a unit that fails, if the template is edited: nothing on the host points to that file."""
    undo = when(f"if the cause is your edit of {render.templates() / render.UNIT}", "take it back").also(
        run("deploy")
    )
    return steps(fix, undo if is_edited() else NO_FIX)


def essence(text: str) -> str:
    """Hash the lines of a unit or of its template, without those that have no effect on etcd."""
    return hashlib.sha256("\n".join(_effective_lines(text)).encode()).hexdigest()


def _effective_lines(text: str) -> list[str]:
    return [line for line in map(str.strip, text.splitlines()) if not _WITHOUT_EFFECT.match(line)]


def refuse_unguarded(unit: str, paths: Layout, platform: Platform) -> None:
    """Refuse a unit that would let a member start again after the loss of its log."""
    in_effect = _in_effect(unit)
    for section, start in _guard(paths, platform):
        if not any(place == section and line.startswith(start) for place, line in in_effect):
            raise UsageError(
                f"{render.templates() / render.UNIT} would let a member start without its data, which can lose "
                f"acknowledged writes: {section} lacks the line that begins with {start}",
                "put that line back, or remove the empty value that clears it. "
                "Set your own options under `service` in the inventory",
            )


def _in_effect(unit: str) -> list[tuple[str, str]]:
    """List each option's line with its section. An empty value clears the earlier lines, as in systemd."""
    section = ""
    options: list[tuple[str, str]] = []
    for line in _effective_lines(unit):
        if line.startswith("["):
            section = line
        elif re.fullmatch(r"\w+=", line):
            cleared = "Assert" if line.startswith("Assert") else line
            options = [(place, option) for place, option in options if not option.startswith(cleared)]
        else:
            options.append((section, line))
    return options


def _guard(paths: Layout, platform: Platform) -> list[tuple[str, str]]:
    """List how the lines of the guard begin, each with its section."""
    section = "[X-Guard]" if platform.selinux else "[Unit]"
    marker = paths.marker
    lines = [
        (section, f"AssertPathIsSymbolicLink=|!{marker}"),
        (section, f"AssertPathExistsGlob=|{paths.wal_dir}/*.wal"),
        ("[Service]", f"ExecStartPost=+/bin/sh -c '[ -L {marker} ] || exec ln -sT identity {marker}'"),
    ]
    if render.guards_by_command(platform.systemd, selinux=platform.selinux):
        lines.append(
            ("[Service]", f"ExecStartPre=+/bin/sh -c '[ ! -L {marker} ] || ls {paths.wal_dir}/*.wal")
        )
    return lines
