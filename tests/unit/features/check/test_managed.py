"""What `check` says before it has seen a host."""

from pathlib import Path

from etcdctl_remote.desired.inventory import reader
from etcdctl_remote.engine.session.session import Session
from etcdctl_remote.engine.session.user_interface import UserInterface
from etcdctl_remote.errors import Unreachable
from etcdctl_remote.features.check.managed import check
from etcdctl_remote.observed.host.findings import Grade
from etcdctl_remote.remote.fleet import Fleet


def test_risky_inventory_settings_are_warnings_not_failures(tmp_path: Path) -> None:
    # The risky setting is the version: etcd 3.5.0 can corrupt its data.
    text = "cluster: demo\nversion: 3.5.0\nnodes: {n1: 10.0.0.1}\n"
    cluster = reader.parse(text, tmp_path / "i.yaml")
    unreachable = {"n1": Unreachable("n1: no route to host")}
    # The only host is unreachable, so the session has no connections.
    all_findings = check(Session(cluster, Fleet({}), None, UserInterface(lambda line: None), unreachable))
    findings = [each for each in all_findings if each.check == "inventory"]
    assert "data can become inconsistent in a crash" in findings[0].message
    assert {(each.node, each.result) for each in findings} == {("laptop", Grade.WARN)}
    assert [each.check for each in all_findings if each.result is Grade.FAIL] == ["ssh"]
