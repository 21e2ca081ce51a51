"""A firewall may admit only etcd's user, so the probe repeats a blocked connection as that user."""

from dataclasses import replace

import pytest

from etcdctl_remote.engine.preflight import network_probe
from etcdctl_remote.engine.preflight.listeners import Listeners
from etcdctl_remote.observed.connectivity.connections import Trial, among
from tests.simulation.execution import SerialFleet
from tests.simulation.fake_hosts import CannedHost

from .host_facts import cluster, fresh_facts


@pytest.mark.parametrize(("opens", "outcome"), [(True, "connected"), (False, "lost")])
def test_a_peer_that_etcds_user_reaches_is_not_blocked(monkeypatch, opens, outcome):
    facts = {name: replace(fresh_facts(name), user_exists=True) for name in ("n1", "n2")}
    fleet = SerialFleet({name: CannedHost(name) for name in facts})
    monkeypatch.setattr(network_probe, "open_listeners", lambda *_: Listeners())
    monkeypatch.setattr(network_probe, "opens_for_etcd", lambda *_: opens)
    lost = [Trial(conn, "lost") for conn in among(cluster(), facts)]
    network = network_probe._Network(cluster(), fleet, fleet.hosts, facts, skips=lambda check: False)
    trials = network.test([], {}, attempt=lambda *_: lost).trials
    assert {(each.conn.kind, each.outcome) for each in trials} == {("peer", outcome), ("client", "lost")}
