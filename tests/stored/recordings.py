"""The files that each release has left in real runs on nodes. `record.py` writes them into `recorded/`.

A *story* is a series of runs on one cluster, and a *scene* is what lay around at one moment of it. A scene has texts by
name: `NODE:PATH` for a host's file, a relative path for one of the operator's, and `etcd …` for an answer of etcdctl.
If a release wrote a story in the same form as the one before, its file only names that release.
"""

import re
from pathlib import Path

import pytest
import yaml

from tests import released

FOLDER = Path(__file__).with_name("recorded")
LINK = "-> "
"""Stands before the target of a symbolic link."""

Scene = dict[str, str]
Story = dict[str, Scene]


def since(version: str) -> pytest.MarkDecorator:
    """Run a test for this release and each later one, which it gets as `version`."""
    return pytest.mark.parametrize("version", released.since(version))


def load(version: str, name: str) -> Story:
    story = _stories(version)[name]
    return load(story, name) if isinstance(story, str) else story


def save(version: str, name: str, story: Story) -> None:
    """Add a story to a release's file, or replace it."""
    assert "-----BEGIN" not in str(story), "no key or certificate may be committed"
    earlier = [other for other in released.COMMITS if other not in released.since(version)]
    same = (
        other for other in earlier if name in _stories(other) and _form(load(other, name)) == _form(story)
    )
    stories = _stories(version) | {name: next(same, story)}
    text = yaml.dump(stories, Dumper=_Dumper, sort_keys=False, allow_unicode=True, width=1000)
    heading = (
        f"# Written by release {version} on lab nodes, and recorded by `python -m tests.stored.record`.\n"
    )
    (FOLDER / f"{version}.yaml").write_text(heading + text, encoding="utf-8")


def _stories(version: str) -> dict[str, Story | str]:
    path = FOLDER / f"{version}.yaml"
    return yaml.load(path.read_bytes(), yaml.CSafeLoader) if path.exists() else {}


def _form(story: Story) -> str:
    """Blank what differs from run to run: times, IDs, addresses and checksums, but not the number of a format."""
    return re.sub(r'(?<!"format": )[0-9a-f]*[0-9][0-9a-f]*', "0", str(story))


class _Dumper(yaml.SafeDumper):
    """Writes texts line by line, so that a person can read them."""

    def represent_scalar(self, tag, value, style=None):
        return super().represent_scalar(tag, value, "|" if "\n" in value else style)
