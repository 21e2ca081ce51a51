"""A CA's replacement that pauses between its states: for minutes or for weeks, and whatever else runs meanwhile."""

from __future__ import annotations

from dataclasses import replace

import pytest

from etcdctl_remote.errors import Refused, UsageError
from etcdctl_remote.pki.generation import State
from etcdctl_remote.pki.profiles import Kind
from tests.unit.operations.rotating import FORCED, Found, restarts, spec, state


@pytest.mark.parametrize(
    ("pause", "stopped"), [("before-leaves", State.TRUST_BOTH), ("before-drop", State.NEW_LEAVES)]
)
def test_a_pause_is_kept_and_a_later_run_finishes(found: Found, pause: str, stopped: State) -> None:
    """Whatever else runs meanwhile: the state stays until it is asked for the next one."""
    town = found()
    before = town.starts()
    town.replace_ca(pause=pause)
    assert state(town) is stopped
    assert town.told[-1].startswith("paused after ")
    assert "no longer trusted" not in "".join(town.shown[-1].notes), "the plan ends where the run does"
    assert not town.deploy()
    assert not town.rotate()
    town.rotate(FORCED)
    assert state(town) is stopped
    assert restarts(town, before) == dict.fromkeys(before, 1)
    assert not town.deploy()
    town.replace_ca(pause=pause)
    assert state(town) is stopped
    town.replace_ca()
    assert state(town) is None
    assert restarts(town, before) == dict.fromkeys(before, 2)
    town.assert_unharmed()
    town.assert_whole()


def test_a_pause_that_is_past_is_wrong_usage(found: Found) -> None:
    """The leaves have changed already: nobody could wait for that any more."""
    town = found()
    town.replace_ca(pause="before-drop")
    held = town.held.seen
    with pytest.raises(
        UsageError, match="the replacement is already past that point, in state 2 of 3, use new certificates"
    ):
        town.replace_ca(pause="before-leaves")
    assert town.held.seen == held


def test_before_the_drop_the_old_client_is_taken_and_then_no_more(found: Found) -> None:
    """That is what a pause is for."""
    town = found()
    old = town.held.client("n1").certificate_pem.decode()
    for pause, accepted in (("before-leaves", True), ("before-drop", True), ("", False)):
        town.replace_ca(pause=pause)
        assert {town.world.dial(f"10.0.0.{n}", 2379, old).accepted for n in (1, 2, 3)} == {accepted}


@pytest.mark.parametrize("pause", ["before-leaves", "before-drop"])
def test_names_that_change_in_the_middle(found: Found, pause: str) -> None:
    """The leaves concerned are issued by whoever signs in that state."""
    town = found()
    town.replace_ca(pause=pause)
    nodes = [replace(n, names=("x.example",)) if n.name == "n2" else n for n in town.cluster.nodes]
    town.cluster = replace(town.cluster, nodes=tuple(nodes))
    stopped = state(town)
    town.rotate()
    assert state(town) is stopped
    assert "x.example" in town.held.leaf("n2", Kind.SERVER).names
    town.assert_whole()
    town.replace_ca()
    assert "x.example" in town.held.leaf("n2", Kind.SERVER).names
    town.assert_unharmed()
    town.assert_whole()


def test_leaves_are_renewed_during_a_pause(found: Found) -> None:
    """It may last for weeks; settings that were edited meanwhile come first, and the refusal says so."""
    town = found()
    town.replace_ca(pause="before-drop")
    before = town.shows()
    town.rotate(FORCED)
    assert not set(town.shows().values()) & set(before.values())
    edited = "heartbeat-interval: 200, election-timeout: 2000"
    town.cluster = spec(town.cluster.source.parent, settings=edited)
    with pytest.raises(Refused, match="with edited settings") as caught:
        town.rotate(FORCED)
    assert "`deploy` first" in caught.value.hint
    town.deploy()
    before = town.shows()
    town.rotate(FORCED)
    assert not set(town.shows().values()) & set(before.values())
    assert state(town) == "new-leaves"
    town.replace_ca()
    town.assert_unharmed()
    town.assert_whole()


def test_leaves_that_a_running_member_would_not_take_are_not_installed(found: Found) -> None:
    """Observed, not assumed: n3's disk and digest say that it trusts both, and its process does not."""
    town = found()
    old = town.world.machines["n3"].trusts
    town.replace_ca(pause="before-leaves")
    town.world.machines["n3"].trusts = old
    before, done = town.held.seen, len(town.world.done)
    with pytest.raises(Refused, match="new certificates would not work; nothing was installed") as caught:
        town.replace_ca()
    assert "n3 rejects the new peer certificate: tls alert" in caught.value.hosts["n1"]
    assert "n3 rejects the new peer certificate: tls alert" in caught.value.hosts["n2"]
    assert "its own client port rejects the new client certificate" in caught.value.hosts["n3"]
    assert (town.held.seen, len(town.world.done)) == (before, done)
    town.world.stop("n3")
    town.world.start("n3")
    town.replace_ca()
    town.assert_whole()


def test_a_ca_that_was_to_be_another_one_is_not_confused(found: Found) -> None:
    """Asked for the other CA in the middle of a replacement: refused, and what is under way is named."""
    town = found()
    town.replace_ca(which=frozenset(("client",)), pause="before-leaves")
    before = town.held.seen
    with pytest.raises(Refused, match="--ca-only peer"):
        town.replace_ca(which=frozenset(("peer",)))
    assert town.held.seen == before
    town.replace_ca()
    town.assert_whole()
