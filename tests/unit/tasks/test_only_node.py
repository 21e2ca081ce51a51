"""A task for one node does not wait long for the other hosts."""

import pytest
from invoke.context import Context
from invoke.exceptions import Exit

from etcdctl_remote.errors import Unreachable
from etcdctl_remote.remote.fleet import Fleet
from etcdctl_remote.tasks import namespace

INVENTORY = """
cluster: demo
version: 3.6.14
nodes: {n1: 10.0.0.1, n2: 10.0.0.2, n3: {address: 10.0.0.3, ssh: {timeout: 30}}}
"""


@pytest.mark.parametrize(
    ("task", "flags", "timeouts"),
    [
        ("logs", {}, [10, 10, 30]),
        ("logs", {"node": "n2"}, [2, 10, 30]),
        ("etcdctl", {"node": "n1", "command": "get a"}, [10, 2, 30]),
        ("etcdctl", {"node": "n1", "command": "--endpoints=https://n2:2379 auth status"}, [10, 10, 30]),
    ],
)
def test_only_hosts_that_the_task_needs_get_the_whole_timeout(task, flags, timeouts, tmp_path, monkeypatch):
    given = []

    def connect(cluster, **_):
        given.extend(node.ssh.timeout for node in cluster.nodes)
        raise Unreachable("no login in this test")

    monkeypatch.setattr(Fleet, "connect", connect)
    monkeypatch.setattr("sys.stdin", None)
    (tmp_path / "inventory.yaml").write_text(INVENTORY)
    with pytest.raises(Exit):
        namespace[task](Context(), inventory=str(tmp_path / "inventory.yaml"), **flags)
    assert given == timeouts
