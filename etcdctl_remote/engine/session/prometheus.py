"""A Prometheus textfile, for node_exporter's textfile collector.

The format: https://prometheus.io/docs/instrumenting/exposition_formats/
"""

import os
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path

from ...errors import UsageError
from ...local import durable, output_files, presence

PREFIX = "etcdctl_remote"
MODE = 0o644  # readable by everyone, because the collector runs as another user

Sample = tuple[str, Mapping[str, str], float]
"""The name without its prefix, the labels, the value."""


def require_writable(path: Path) -> None:
    """Refuse a file that cannot be written, or that has anything but our metrics."""
    if presence.surely(presence.is_dir, path):
        raise _unwritable(path, "it is a directory")
    if not presence.is_dir(path.parent):
        raise _unwritable(path, f"there is no directory {path.parent}")
    if not os.access(path.parent, os.W_OK | os.X_OK):
        raise _unwritable(path, f"{path.parent} is not writable")
    with _explain_errors(path):
        if not output_files.may_replace(path, f"# HELP {PREFIX}_"):
            raise _unwritable(path, "it exists, and is not a file of this program's metrics")


def write(path: Path, text: str) -> None:
    """Replace the file atomically, so a collector sees either the old or the new one."""
    require_writable(path)
    with _explain_errors(path), durable.atomic(path, MODE, lasting=False) as file:
        file.write(text.encode())


@contextmanager
def _explain_errors(path: Path) -> Iterator[None]:
    try:
        yield
    except OSError as error:
        raise _unwritable(path, error.strerror or str(error)) from error


def _unwritable(path: Path, why: str) -> UsageError:
    return UsageError(
        f"--metrics {path}: {why}", "give a new .prom file in a directory that you can write to"
    )


def render(helps: Mapping[str, str], cluster: str, samples: Iterable[Sample]) -> str:
    """Render each metric that `helps` has a help text for. Of samples with the same name and labels, the lowest is kept."""
    lines: list[str] = []
    metrics = {name: dict[str, float]() for name in helps}  # for each name, the value by its rendered labels
    for name, labels, value in samples:
        key = _labels({"cluster": cluster, **labels})
        metrics[name][key] = min(value, metrics[name].get(key, value))
    for name, values in metrics.items():
        lines += [f"# HELP {PREFIX}_{name} {helps[name]}", f"# TYPE {PREFIX}_{name} gauge"]
        lines += [f"{PREFIX}_{name}{{{labels}}} {value:.0f}" for labels, value in values.items()]
    return "\n".join(lines) + "\n"


def _labels(labels: Mapping[str, str]) -> str:
    return ",".join(f'{name}="{_escape(value)}"' for name, value in labels.items())


def _escape(value: str) -> str:
    return value.replace("\\", "\\\\").replace('"', '\\"').replace("\n", "\\n")
