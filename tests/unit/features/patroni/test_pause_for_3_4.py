"""Whole tasks on a simulated cluster of three or four members: Patroni is paused while a member of etcd 3.4 stops.

The simulated etcd has no keys of Patroni, so the pause and its end are only recorded.
"""

import pytest

from etcdctl_remote.features.patroni import part
from etcdctl_remote.features.patroni.outage_pause import PlannedOutage
from etcdctl_remote.plan.quorum_gate import Act
from etcdctl_remote.plan.step import Plan
from tests.simulation.endings import deployed_site
from tests.simulation.terminal import Terminal

pytestmark = pytest.mark.slow


def events_of(terminal, line, monkeypatch):
    """Run a task, and list its pauses, its resumes, and each run of steps that stop members."""
    events = []
    real_apply = Terminal.apply

    def apply(terminal, step):
        intent = step.disturbs
        if intent and intent.act is not Act.MOVE_LEADER and events[-1:] != ["stops"]:
            events.append("stops")
        real_apply(terminal, step)

    def pause(outage):
        events.append("pause")
        outage.may_have_paused = True

    def resume(session):
        events.append("resume")
        return Plan("")

    monkeypatch.setattr(Terminal, "apply", apply)
    monkeypatch.setattr(PlannedOutage, "_pause", pause)
    monkeypatch.setattr(part, "resume", resume)
    terminal.must(line)
    return events


@pytest.mark.parametrize(
    "line",
    ["restart", "restart --node n2", "upgrade --to 3.5.37", "rotate-certs --ca", "remove-node --name n4"],
)
def test_the_pause_surrounds_all_stops(line, tmp_path, monkeypatch):
    terminal = deployed_site(tmp_path, monkeypatch, size=4, version="3.4.23", with_auth=False, rolling=True)
    assert events_of(terminal, line, monkeypatch) == ["pause", "stops", "resume"]


def test_a_deploy_pauses_only_if_it_restarts(tmp_path, monkeypatch):
    terminal = deployed_site(tmp_path, monkeypatch, version="3.4.23", with_auth=False, rolling=True)
    assert events_of(terminal, "deploy", monkeypatch) == []
    terminal.edit("nodes:\n", "settings: {snapshot-count: 5000}\nnodes:\n")
    assert events_of(terminal, "deploy", monkeypatch) == ["pause", "stops", "resume"]


@pytest.mark.parametrize(("version", "line"), [("3.5.37", "restart"), ("3.4.23", "stop")])
def test_there_is_no_pause_for_a_later_etcd_or_for_a_stop_without_a_start(
    version, line, tmp_path, monkeypatch
):
    terminal = deployed_site(tmp_path, monkeypatch, version=version, with_auth=False, rolling=True)
    assert events_of(terminal, line, monkeypatch) == ["stops"]
