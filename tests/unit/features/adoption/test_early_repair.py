"""A disaster happens while an adoption has not yet installed our files on every host.

A repair is *early* if the adoption has taken over no member yet. `adopt --undo` gives the members back to their old
units. `deployment` is a simulated cluster of three.
"""

from dataclasses import replace

import pytest

from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.engine.rollout.checks.identity import refuse_early_repair
from etcdctl_remote.errors import Refused
from etcdctl_remote.features.adoption import undo
from etcdctl_remote.features.adoption.undo import _turns
from etcdctl_remote.observed.host.file_state import PathState
from etcdctl_remote.observed.state import Data
from tests.simulation.consent import unattended_consent


@pytest.fixture
def deployment(make_deployment):
    return make_deployment()


def stopped_under_old_units(deployment, **changes_on_n3):
    """Stop all members, and return a state in which each host still has the previous tool's unit."""
    for name in deployment.world.machines:
        deployment.world.stop(name)
    state = deployment.world.observe()
    hosts = {name: replace(host, old_unit="old.service", paths={}) for name, host in state.hosts.items()}
    hosts["n3"] = replace(hosts["n3"], **changes_on_n3)
    return replace(state, hosts=hosts)


def test_an_early_repair_is_refused_with_advice_to_attach_and_an_undo_starts_no_member(deployment):
    state = stopped_under_old_units(deployment, installed=None, old_unit="")  # n3 has no unit at all
    with pytest.raises(Refused, match="run `attach --cluster demo "):
        refuse_early_repair(deployment.cluster, state.hosts)
    assert _turns(state) == ()  # the undo's stages, one for each member that it gives back


def test_an_undo_starts_no_old_unit_that_has_lost_its_data(deployment):
    state = stopped_under_old_units(deployment, data=Data.ABSENT)
    assert {name for stage in _turns(state) for name in stage.hosts} == {"n1", "n2"}


def plan_undo(deployment, state, monkeypatch):
    """The simulator has no old installation, so the checks of its files are left out."""
    monkeypatch.setattr(undo, "observe_adoption", lambda session: state)
    monkeypatch.setattr(undo, "_refuse_changed", lambda *args: None)
    monkeypatch.setattr(undo, "refuse_forced_start", lambda *args: None)
    return undo.undo(deployment.session(), replace(unattended_consent([]), dry_run=True))


@pytest.mark.parametrize(
    ("stopped", "advice"), [(["n3"], "`replace-node --name n3`"), (["n2", "n3"], "`status`")]
)
def test_an_undo_refuses_a_member_that_was_taken_over_and_has_no_data(
    deployment, monkeypatch, stopped, advice
):
    for name in stopped:
        deployment.world.stop(name)
    state = deployment.world.observe()
    # The file `ADOPTED_UNIT` says that our unit has taken this member over.
    emptied = replace(state.hosts["n3"], data=Data.EMPTY, paths={Layout.ADOPTED_UNIT: PathState("file")})
    with pytest.raises(Refused, match="nothing was changed") as refused:
        plan_undo(deployment, replace(state, hosts={**state.hosts, "n3": emptied}), monkeypatch)
    assert list(refused.value.hosts) == ["n3"]
    assert advice in refused.value.hint


def test_an_undo_names_the_member_that_it_leaves_stopped(deployment, monkeypatch):
    # The adoption's record of the old unit's name.
    record = {Layout.OLD_UNIT_NAME: PathState("file", text="old.service")}
    state = stopped_under_old_units(deployment, data=Data.ABSENT, paths=record)
    plan = plan_undo(deployment, state, monkeypatch)
    assert plan.left_out == ("n3",)
    assert plan.incomplete
    assert "n3 stays stopped, because its data was not found. Keep old.service off" in plan.note_texts[0]
