"""Predict what `systemctl show` would print after `daemon-reload`, for a unit whose files were edited. Pure."""

from __future__ import annotations

from collections.abc import Iterator

from ....observed.diagnosis.start_sources import SourceKind, StartSource, option

_COMMANDS = ("ExecStartPre", "ExecStart", "ExecStop", "ExecStopPost")
_SHOWN_UNCHANGED = (  # the options that `systemctl show` prints as the file has them
    "User",
    "Group",
    "SupplementaryGroups",
    "WorkingDirectory",
    "StateDirectory",
    "ConfigurationDirectory",
    "Environment",
)
_FROM_FILES = (*_COMMANDS, *_SHOWN_UNCHANGED, "EnvironmentFiles")  # the lines of its output that are replaced


def after_reload(shown: str, settings: str) -> str:
    """Put the `settings` of a unit's files into the output of `systemctl show`; empty if only systemd can tell.

    Only systemd can tell if a specifier such as `%i` is left in the settings, or if a reload generates the unit anew.
    """
    files = [StartSource(SourceKind.UNIT, text=settings.replace("%%", "%"))]  # `%%` is a literal `%`
    has_specifier = "%" in settings.replace("%%", "")
    if has_specifier or "FragmentPath=/run/systemd/generator" in shown or not option(files, "ExecStart"):
        return ""
    other_lines = (line for line in shown.split("\n") if line.partition("=")[0] not in _FROM_FILES)
    return "\n".join((*other_lines, *_as_shown(files)))


def _as_shown(files: list[StartSource]) -> Iterator[str]:
    for key in _SHOWN_UNCHANGED:
        yield from (f"{key}={line.value}" for line in option(files, key))
    for line in option(files, "EnvironmentFile"):
        yield f"EnvironmentFiles={line.value.removeprefix('-')} (ignore_errors=no)"
    for key in _COMMANDS:  # `-@:+!` are systemd's prefixes of a command
        for line in option(files, key):
            yield f"{key}={{ argv[]={line.value.lstrip('-@:+!')} ; ignore_errors=no }}"
