"""Settings in the spelling of every release on the way."""

from __future__ import annotations

from itertools import product
from pathlib import Path

import pytest

from etcdctl_remote.desired.etcd import settings, translate, versions
from etcdctl_remote.desired.etcd.owned import OWNED
from etcdctl_remote.desired.inventory import reader
from etcdctl_remote.desired.inventory.model import Version
from etcdctl_remote.errors import UsageError

NEWEST = [versions.newest(line) for line in versions.lines()]
VALUES = {
    "bool": "true", "uint": 7, "int": 7, "duration": "5m", "retention": "5", "text": "a", "list": ["a"],
}  # fmt: skip


def value(flag: settings.Flag) -> object:
    if flag.name == "auth-token":
        return "simple"
    return flag.choices[0] if flag.choices else VALUES.get(flag.kind, "a")


@pytest.mark.parametrize(("start", "end"), list(product(NEWEST, repeat=2)), ids=str)
def test_every_flag_from_every_line_to_every_other(start: Version, end: Version) -> None:
    """It is known there, or refused; what was renamed says to what, and its value is kept."""
    for flag in settings.flags().values():
        if flag.name in OWNED or flag.kind == "gates" or not flag.known_to(start):
            continue
        found = translate.spelled({flag.name: value(flag)}, end)
        if found.complaints:
            assert not flag.known_to(end) or flag.name == "logger"
            continue
        assert all(settings.flags()[name].known_to(end) for name in found.settings)
        assert bool(found.renamed) is (flag.name not in found.settings)
        if settings.GATES in found.settings:
            assert found.settings[settings.GATES] == {flag.gate: "true"}
        else:
            assert list(found.settings.values()) == [value(flag)]


def test_there_and_back() -> None:
    """What was renamed on the way up is found again on the way down."""
    old = {"experimental-corrupt-check-time": "5m", "experimental-enable-lease-checkpoint": "true"}
    new = translate.spelled(old, Version(3, 7, 1)).settings
    assert new == {"corrupt-check-time": "5m", "feature-gates": {"LeaseCheckpoint": "true"}}
    assert translate.spelled(new, Version(3, 5, 33)).settings == old


INVENTORY = """\
cluster: demo
version: "3.4.23"
settings:
  # why
  enable-v2: false
  logger: capnslog
  experimental-corrupt-check-time: 5m
nodes:
  n1: 10.0.0.1
  n2: {address: 10.0.0.2, settings: {debug: true}}
"""


def test_all_mistakes_of_all_stops_at_once(tmp_path: Path) -> None:
    """Each with its line, and what to do."""
    path = tmp_path / "inventory.yaml"
    path.write_text(INVENTORY, encoding="utf-8")
    reader.load(path)
    with pytest.raises(UsageError) as error:
        translate.refuse_wrong(translate.written(path), tuple(NEWEST[1:]))
    text = str(error.value)
    assert f"{path}:5:3: etcd 3.6.14 does not have `enable-v2`: take the line out" in text
    assert f"{path}:6:3: capnslog was removed in 3.5" in text
    assert f"{path}:10:38: etcd 3.5.33 does not have `debug`: write `log-level` instead" in text
    assert "corrupt-check" not in text


def test_a_cluster_at_another_release(tmp_path: Path) -> None:
    """Its nodes get their settings in the spelling of that release, defaults included."""
    path = tmp_path / "inventory.yaml"
    path.write_text(
        INVENTORY.replace("  enable-v2: false\n  logger: capnslog\n", "").replace("debug: true", ""), "utf-8"
    )
    cluster = reader.load(path)
    found = translate.written(path)
    old = found.at(cluster, cluster.version)
    assert old == cluster
    new = found.at(cluster, Version(3, 7, 1))
    assert new.node("n1").settings["corrupt-check-time"] == "5m"
    assert "feature-gates" in new.node("n1").settings
    assert found.renamed(Version(3, 7, 1)) == {
        ("settings", "experimental-corrupt-check-time"): "corrupt-check-time"
    }
    assert not found.renamed(Version(3, 6, 14)), "3.6 still knows the old name"
