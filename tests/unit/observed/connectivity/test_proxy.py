"""A proxy in a member's unit is confirmed by its log, and the advice makes systemd forget it."""

from concurrent.futures import Future
from types import SimpleNamespace

import pytest

from etcdctl_remote.observed.connectivity import gather
from etcdctl_remote.observed.connectivity.host_facts import HostFacts
from etcdctl_remote.observed.connectivity.verdict import find_causes
from etcdctl_remote.observed.connectivity.wording import Connectivity
from etcdctl_remote.observed.diagnosis.remedies import OURS
from tests.unit.observed.host_states import serving_host

from .evidence_builder import Cluster

PROXIES = {"https_proxy": "proxy.test:3128"}


@pytest.mark.parametrize("proxies", [PROXIES, {}])
def test_the_log_of_a_serving_member_is_read_only_if_it_has_a_proxy(proxies):
    readers = []
    setup = SimpleNamespace(runner=SimpleNamespace(log=lambda host, lines: readers.append(host) or []))
    facts = Future()
    facts.set_result(HostFacts(proxies=proxies))
    gather._read_complaints("n1", setup, serving_host("n1"), facts)
    assert bool(readers) == bool(proxies)


def test_the_edited_unit_is_loaded_before_the_restart():
    cluster = Cluster()
    cluster.stall("n2")
    cluster.change_host_facts("n2", proxies=PROXIES)
    evidence = cluster.evidence()
    test = Connectivity(evidence, tuple(find_causes(evidence)), OURS)
    (finding,) = test.findings(test.causes)
    assert "systemctl restart" in str(finding.fix).partition("daemon-reload")[2]
