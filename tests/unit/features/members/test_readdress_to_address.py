"""What `readdress` refuses before it starts. `test_readdress_rolling` tests the move itself."""

from pathlib import Path

import pytest

from etcdctl_remote.errors import Refused, UsageError
from etcdctl_remote.features.members import arguments
from etcdctl_remote.features.members.readdress_rolling import refuse_taken
from etcdctl_remote.features.members.readdress_to_address import refuse_non_voter, with_address
from tests.simulation.builders import desired_cluster
from tests.simulation.membership import membership_world
from tests.simulation.parts.membership import MemberEntry

NEW = "10.0.0.77"


def test_readdress_refuses_learners_non_members_and_taken_addresses(tmp_path: Path) -> None:
    """A learner is refused because of a bug in etcd: changing its URL could turn it into a voter."""
    desired = desired_cluster(tmp_path)
    world = membership_world(desired)
    moved = with_address(desired.cluster, "n2", NEW)
    # n2 is a voter and the new address is free, so neither check refuses.
    refuse_non_voter(moved, world.observe(), "n2")
    refuse_taken(moved, world.observe(), ["n2"])

    # `roster` is etcd's member list, by ID.
    world.membership.roster[0x77] = MemberEntry(0x77, "old", f"https://{NEW}:2380")
    with pytest.raises(Refused, match=f"https://{NEW}:2380 is the address of member 77; nothing was changed"):
        refuse_taken(moved, world.observe(), ["n2"])

    world.membership.roster[world.membership.member_id_on["n2"]].learner = True
    with pytest.raises(UsageError, match="n2 is a learner; nothing was changed"):
        refuse_non_voter(moved, world.observe(), "n2")

    del world.membership.roster[0x77], world.membership.roster[world.membership.member_id_on["n2"]]
    with pytest.raises(UsageError, match="n2 is not a member; nothing was changed"):
        refuse_non_voter(moved, world.observe(), "n2")


@pytest.mark.parametrize(
    ("name", "address", "error"),
    [
        ("n9", NEW, "n9: not in"),
        ("n2", "10.0.0", "is not an IP address"),
        ("n2", "127.0.0.1", "which other members cannot reach"),
        ("n2", "10.0.0.3", "is the address of n3"),
        ("byinterface", NEW, "configured with `interface`"),
        ("advertised", NEW, "configured with `advertise`"),
    ],
)
def test_bad_input_is_refused_before_any_host_is_contacted(
    tmp_path: Path, name: str, address: str, error: str
) -> None:
    text = (
        'cluster: demo\nversion: "3.6.14"\nnodes:\n  n2: 10.0.0.2\n  n3: 10.0.0.3\n'
        "  byinterface: {host: h, interface: eth0}\n"
        "  advertised: {host: g, address: 10.0.0.5, advertise: 192.0.2.5}\n"
    )
    (tmp_path / "inventory.yaml").write_text(text)
    with pytest.raises(UsageError, match=error) as caught:
        arguments.readdress(tmp_path / "inventory.yaml", name, address)
    assert "nothing was changed" in caught.value.message
