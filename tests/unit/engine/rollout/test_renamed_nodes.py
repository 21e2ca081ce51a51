"""Nodes are named differently in the inventory than in the member list. The error names them, and the edit to make.

The error says "inventory.yaml:5" because n1, n2 and n3 are on lines 4, 5 and 6 of the inventory. `_rows` gives the rows
of the task `members`, and `find` looks up the member for a task's `--name`.
"""

from dataclasses import replace
from pathlib import Path

import pytest

from etcdctl_remote.desired.inventory import reader
from etcdctl_remote.engine.rollout import planner
from etcdctl_remote.engine.rollout.desired_state import DesiredState
from etcdctl_remote.engine.session.session import Session
from etcdctl_remote.errors import Refused
from etcdctl_remote.features.members.members import _rows
from etcdctl_remote.features.members.target import find
from etcdctl_remote.features.status.status import status
from etcdctl_remote.observed.state import ClusterState
from tests.simulation.builders import desired_cluster
from tests.simulation.fake_hosts import CannedHost, fake_session
from tests.simulation.membership import membership_world


def renamed_cluster(tmp_path: Path, **names: str) -> tuple[DesiredState, ClusterState]:
    """Return a cluster of n1, n2 and n3 whose inventory has since renamed nodes. `names` maps old names to new ones."""
    desired = desired_cluster(tmp_path)
    state = membership_world(desired).observe()
    new_names = {old: names.get(old, old) for old in ("n1", "n2", "n3")}
    lines = "".join(f"  {new}: 10.0.0.{number}\n" for number, new in enumerate(new_names.values(), 1))
    path = tmp_path / "inventory.yaml"
    path.write_text(f'cluster: demo\nversion: "3.6.14"\nnodes:\n{lines}')
    hosts = {new_names[name]: replace(host, node=new_names[name]) for name, host in state.hosts.items()}
    return replace(desired, cluster=reader.load(path)), replace(state, hosts=hosts)


def test_renamed_node_is_reported_with_the_inventory_line_to_fix(tmp_path: Path) -> None:
    desired, state = renamed_cluster(tmp_path, n2="db2")
    advice = "if the node was renamed in the inventory, put the old name back (inventory.yaml:5, `n2` instead of `db2`)"
    with pytest.raises(Refused) as caught:
        planner.plan(desired, state)
    assert caught.value.hosts == {"db2": f"is member n2, not db2: {advice}"}

    # `members` gives the same advice.
    rows = {row.node: row for row in _rows(desired.cluster, state)}
    assert {name: row.fix for name, row in rows.items()} == {
        "n1": "",
        "db2": f"its member is named n2; {advice}",
        "n3": "",
    }

    # So does a task that is given the node's name.
    with pytest.raises(Refused) as refusal:
        find(desired.cluster, state, "db2")
    assert advice in refusal.value.hosts["db2"]


def test_swapped_node_names_are_reported_for_both_nodes(tmp_path: Path) -> None:
    desired, state = renamed_cluster(tmp_path, n2="n3", n3="n2")
    rows = {row.node or "": row.fix for row in _rows(desired.cluster, state)}
    assert rows["n1"] == ""
    assert (
        "names were swapped in the inventory, put the old ones back (inventory.yaml:5, `n2` instead"
        in rows["n3"]
    )
    assert "(inventory.yaml:6, `n3` instead of `n2`)" in rows["n2"]
    with pytest.raises(Refused) as caught:
        planner.plan(desired, state)
    assert sorted(caught.value.hosts) == ["n2", "n3"]

    with pytest.raises(Refused) as refusal:
        find(desired.cluster, state, "n2")
    assert "it belongs to node n3" in refusal.value.hosts["n2"]
    assert "remove-node" not in refusal.value.hosts["n2"], (
        "the member named n2 is healthy, so no removal is advised"
    )


def test_status_reports_swapped_node_names(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    desired, state = renamed_cluster(tmp_path, n2="n3", n3="n2")
    monkeypatch.setattr(Session, "observe", lambda self, *_: state)
    advice = status(fake_session(*map(CannedHost, state.hosts), spec=desired.cluster)).advice
    assert [line.partition(";")[0] for line in advice if "swapped" in line] == [
        "n3 is member n2, not n3",
        "n2 is member n3, not n2",
    ]


def test_renamed_node_is_reported_even_if_unreachable(tmp_path: Path) -> None:
    desired, state = renamed_cluster(tmp_path, n2="db2")
    hosts = {name: host for name, host in state.hosts.items() if name != "db2"}
    state = replace(state, hosts=hosts, unreachable={"db2": "no route to host"})
    (fix,) = (row.fix for row in _rows(desired.cluster, state) if row.node == "db2")
    assert "inventory.yaml:5, `n2` instead of `db2`" in fix


def test_another_order_of_the_nodes_is_no_change(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    state = membership_world(desired).observe()
    reordered = replace(desired, cluster=replace(desired.cluster, nodes=desired.cluster.nodes[::-1]))
    assert not planner.plan(reordered, state)
    assert {row.fix for row in _rows(reordered.cluster, state)} == {""}
