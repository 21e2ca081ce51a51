"""This computer's clock is wrong: said before anything is judged by it."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from etcdctl_remote.errors import Refused
from etcdctl_remote.observed.state import ClusterState, HostState
from etcdctl_remote.pki.generation import Due
from etcdctl_remote.pki.profiles import Kind
from tests.unit.operations.here import cluster, session
from tests.unit.operations.rotating import FORCED, Town, ago

Found = Callable[..., Town]
HOUR = 3600.0


def told(town: Town, monkeypatch: pytest.MonkeyPatch, *ahead: float) -> None:
    """Let the nodes say by how many seconds their clocks are ahead of the one here."""
    observe = town.world.observe

    def observed(*asked: Any) -> ClusterState:
        now = observe(*asked)
        hosts = {
            name: replace(host, clock=1e9 + seconds, asked_at=1e9)
            for (name, host), seconds in zip(now.hosts.items(), ahead, strict=True)
        }
        return replace(now, hosts=hosts)

    monkeypatch.setattr(town.world, "observe", observed)


@pytest.mark.parametrize("ahead", [(-HOUR,) * 3, (9e7, 9e7, 0.0), (400.0, -400.0, 1.0)])
def test_a_clock_that_most_nodes_deny_is_named(
    found: Found, monkeypatch: pytest.MonkeyPatch, ahead: tuple[float, ...]
) -> None:
    """By leaves, by CAs, in a dry run, and where nothing seems due; nothing is saved."""
    town = found()
    told(town, monkeypatch, *ahead)
    before = town.held
    for run in (
        lambda: town.rotate(FORCED),
        town.rotate,
        lambda: town.rotate(FORCED, dry_run=True),
        lambda: town.replace_ca(confirm="demo"),
    ):
        with pytest.raises(Refused, match=r"this computer's clock \(.* UTC\) disagrees with") as caught:
            run()
        assert sorted(caught.value.hosts) == [f"n{i}" for i, off in enumerate(ahead, 1) if abs(off) > 300]
        assert "timedatectl" in caught.value.hint
    assert town.held == before
    assert town.shown == []


def test_a_ca_that_has_ended_by_that_clock_alone_stays(found: Found, monkeypatch: pytest.MonkeyPatch) -> None:
    """Else all members would restart together, for nothing."""
    town = found(born=ago(4000))
    told(town, monkeypatch, *(-4000 * 24 * HOUR,) * 3)
    with pytest.raises(Refused, match=r"this computer's clock \(.* UTC\) disagrees with"):
        town.rotate(confirm="demo")


def test_one_wrong_node_is_not_this_computers_fault(found: Found, monkeypatch: pytest.MonkeyPatch) -> None:
    """And some minutes are what new certificates are dated back."""
    town = found()
    told(town, monkeypatch, 200.0, -200.0, 10 * HOUR)
    assert town.rotate(FORCED)


@pytest.mark.parametrize(
    ("ahead", "refused"),
    [((-HOUR,) * 3, True), ((9e7,) * 3, True), ((-HOUR, 0.0, 0.0), False), ((HOUR,) * 3, False)],
)
def test_certificates_that_members_would_not_take(
    tmp_path: Path, ahead: tuple[float, ...], refused: bool
) -> None:
    """Whatever task has them made, a restore or its undo: they are not saved, and nobody is given any."""
    opened = replace(session(), cluster=replace(cluster(), source=tmp_path / "inventory.yaml"))
    names = (node.name for node in opened.cluster.nodes)
    hosts = {
        name: HostState(name, clock=1e9 + seconds, asked_at=1e9)
        for name, seconds in zip(names, ahead, strict=True)
    }
    opened.listening.update(hosts)
    made = opened.prepare()
    if not refused:
        opened.issued(made)
        assert opened.held()
        return
    for run in (opened.signed, opened.save, opened.issued):
        with pytest.raises(Refused, match=r"this computer's clock \(.* UTC\) disagrees with"):
            run(made)
    assert opened.held() is None


def test_the_expired_ones_of_others_deny_no_clock(tmp_path: Path) -> None:
    """All have expired, and one node is renewed first."""
    opened = replace(session(), cluster=replace(cluster(), source=tmp_path / "inventory.yaml"))
    store, names = opened.store(), [node.name for node in opened.cluster.nodes]
    store.save(store.prepare(opened.cluster, ago(2000)))
    opened.listening.update({name: HostState(name, clock=1e9, asked_at=1e9) for name in names})
    opened.issued(opened.prepare(Due(only=names[:1])))
    held = opened.held()
    assert held
    assert [held.leaf(name, Kind.PEER).not_after > ago(0) for name in names] == [True, False, False]
