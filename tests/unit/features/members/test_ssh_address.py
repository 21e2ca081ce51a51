"""Which address SSH uses for a member that moves, given the inventory and the machine that answers."""

from pathlib import Path

import pytest

from etcdctl_remote.desired.inventory import reader
from etcdctl_remote.desired.inventory.model import ClusterSpec
from etcdctl_remote.errors import Refused, Unreachable
from etcdctl_remote.features.members import ssh_address
from etcdctl_remote.remote.fleet import Fleet
from tests.simulation.fake_hosts import CannedHost, command_result, fake_session

OLD = "10.0.0.2"
NEW = "10.0.0.77"


def cluster_with_node(tmp_path: Path, node: str) -> ClusterSpec:
    """Return a cluster of one node with this inventory entry."""
    source = tmp_path / "inventory.yaml"
    source.write_text(f'cluster: demo\nversion: "3.6.14"\nnodes:\n  n2: {node}\n')
    return reader.load(source)


@pytest.mark.parametrize(
    ("entry", "follows", "expected"),
    [
        pytest.param(OLD, True, f"SSH will use {NEW} after the move", id="only an address"),
        pytest.param(
            f"{{address: {OLD}}}", True, f"SSH will use {NEW} after the move", id="an address without a host"
        ),
        pytest.param(
            f"{{host: {OLD}, address: {OLD}}}",
            False,
            f"{OLD} must not be removed from its host while SSH",
            id="the host is the old address",
        ),
        pytest.param(
            f"{{host: gate, address: {OLD}}}",
            False,
            "SSH keeps using gate, the `host` of n2 in inventory.yaml",
            id="the host is another name",
        ),
    ],
)
def test_ssh_follows_the_new_address_unless_host_is_set_explicitly(
    tmp_path: Path, entry: str, follows: bool, expected: str
) -> None:
    """`entry` is n2's entry in the inventory, `follows` whether SSH uses the new address, and `expected` the note."""
    cluster = cluster_with_node(tmp_path, entry)
    assert ssh_address.ssh_uses_new_address(cluster, cluster.node("n2"), OLD, NEW) == follows
    (note,) = ssh_address.notes(cluster, cluster.node("n2"), OLD, NEW)
    assert expected in note
    assert ("must not be removed" in note) == (not follows and cluster.node("n2").host == OLD)


def host_with_boot_id(boot_id: str) -> CannedHost:
    return CannedHost("n2", {"read the boot id": command_result(f"{boot_id}\n")})


@pytest.mark.parametrize(
    "boot_id",
    [
        pytest.param("a", id="the same machine"),
        pytest.param("b", id="another machine"),
    ],
)
def test_move_is_refused_if_the_new_address_reaches_another_machine(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, boot_id: str
) -> None:
    """The kernel's boot ID tells machines apart. n2 has "a", and the machine at the new address answers `boot_id`."""
    closed: list[bool] = []
    # The connection to the new address. The second argument is called when it is closed.
    fleet = Fleet({"n2": host_with_boot_id(boot_id)}, [lambda: closed.append(True)])  # type: ignore[dict-item]
    monkeypatch.setattr(Fleet, "connect", lambda *_, **__: (fleet, {}))
    cluster = cluster_with_node(tmp_path, OLD)
    session = fake_session(host_with_boot_id("a"), spec=cluster)
    if boot_id == "a":
        ssh_address.refuse_out_of_reach(session, cluster.node("n2"), OLD, NEW)
    else:
        with pytest.raises(
            Refused, match=f"SSH to {NEW} reaches a different machine than n2; nothing was changed"
        ):
            ssh_address.refuse_out_of_reach(session, cluster.node("n2"), OLD, NEW)
    assert closed == [True]


def test_move_is_refused_if_ssh_cannot_reach_the_new_address(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def fail_to_connect(*_: object, **__: object) -> None:
        raise Unreachable("n2: no route to host", "is it up?")

    monkeypatch.setattr(Fleet, "connect", fail_to_connect)
    cluster = cluster_with_node(tmp_path, OLD)
    with pytest.raises(Refused, match=f"SSH will use {NEW} after the move, but cannot log in there"):
        ssh_address.refuse_out_of_reach(
            fake_session(host_with_boot_id("a"), spec=cluster), cluster.node("n2"), OLD, NEW
        )

    # With an explicit `host`, SSH does not use the new address.
    explicit_host = cluster_with_node(tmp_path, f"{{host: {OLD}, address: {OLD}}}")
    ssh_address.refuse_out_of_reach(
        fake_session(host_with_boot_id("a"), spec=explicit_host), explicit_host.node("n2"), OLD, NEW
    )
