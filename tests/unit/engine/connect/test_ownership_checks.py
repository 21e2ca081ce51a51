"""Before any task acts, it checks once which cluster the inventory's hosts belong to.

Our cluster is `demo`. A partial task, such as `status`, works without some hosts; `deploy` needs all. A marker is the
file on a host that names its member and cluster. A session that is returned unchanged means that no host was refused or
skipped.
"""

from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

import pytest

from etcdctl_remote.desired.host.identity import Identity
from etcdctl_remote.engine.connect.ownership_checks import refuse_foreign_hosts
from etcdctl_remote.engine.session.task_policy import StoreUse, TaskPolicy, read_policy
from etcdctl_remote.errors import NotOurs, TimedOut
from etcdctl_remote.features.members.new_hosts import refuse_unreachable
from etcdctl_remote.observed.diagnosis.data_loss import task_to_join
from etcdctl_remote.observed.state import Data, HostState
from etcdctl_remote.pki.store import Store
from tests.simulation.fake_hosts import Answer, CannedHost, cluster_spec, command_result, fake_session

# Answers of the script that observes a host. Each `@@` begins a section.
OTHER_ETCD = (
    "@@foreign\nprocess=7\ndata=/srv/kv\nsize=20480\nunit=kv.service\nprogram=/usr/bin/etcd\nversion=3.5.30\n"
)
BLANK = command_result("@@data\nempty\n\n@@end\n")


def marker_section(cluster: str) -> str:
    identity = Identity(cluster, cluster_id="1f", member_id="2f", name="n1")
    return f"@@marker\n{identity.encode().decode()}\n"


def member_answer(cluster: str) -> Answer:
    """Answer as a host that once was a member of a cluster."""
    return command_result(f"{marker_section(cluster)}@@data\nmember\n\n@@end\n")


FOREIGN = command_result(f"{OTHER_ETCD}\n@@end\n")


@pytest.mark.parametrize("partial", [True, False])
@pytest.mark.parametrize(
    ("answer", "message", "hint"),
    [
        (member_answer("theirs"), "is a member of the cluster theirs, not of demo", "its own inventory"),
        (
            FOREIGN,
            "etcd 3.5.30 from another installation is running here and has data: "
            "kv.service runs /usr/bin/etcd, /srv/kv (20 KiB)",
            "leave that etcd as it is",
        ),
    ],
)
def test_hosts_of_another_installation_are_refused(
    answer: Answer, message: str, hint: str, partial: bool
) -> None:
    session = fake_session(
        CannedHost("n1", {"observe": answer}), CannedHost("n2", {"observe": TimedOut("n2: late")})
    )
    with pytest.raises(NotOurs) as caught:
        refuse_foreign_hosts(session, TaskPolicy("deploy", needs_all_hosts=not partial))
    assert message in caught.value.hosts["n1"]
    assert hint in caught.value.hint
    assert "disable" not in str(caught.value)


@pytest.mark.parametrize("our_answer", [member_answer("demo"), BLANK])
def test_foreign_host_is_skipped_by_partial_tasks_and_refused_by_others(our_answer: Answer) -> None:
    mine = CannedHost("n1", {"observe": our_answer})
    theirs = CannedHost("n2", {"observe": FOREIGN})
    session = refuse_foreign_hosts(fake_session(mine, theirs), read_policy("status"))
    assert set(session.fleet.hosts) == {"n1"}
    assert "etcd 3.5.30 from another installation" in session.unreachable["n2"].message
    with pytest.raises(NotOurs) as caught:
        refuse_foreign_hosts(fake_session(mine, theirs), TaskPolicy("deploy"))
    assert set(caught.value.hosts) == {"n2"}


def test_silent_blank_or_unreadable_hosts_are_not_refused_as_foreign() -> None:
    unreadable = command_result("@@marker\n{}\n@@end\n")
    silent = TimedOut("n2: late")
    hosts = [
        CannedHost(f"n{number}", {"observe": answer})
        for number, answer in enumerate((member_answer("demo"), silent, unreadable, BLANK), 1)
    ]
    session = fake_session(*hosts, spec=cluster_spec(4))
    assert refuse_foreign_hosts(session, TaskPolicy("deploy")) is session


def test_other_etcd_with_different_unit_paths_and_ports_is_tolerated() -> None:
    beside = command_result(f"{OTHER_ETCD}port=4001\nport=4002\n\n@@end\n")
    session = fake_session(CannedHost("n1", {"observe": beside}))
    assert refuse_foreign_hosts(session, TaskPolicy("deploy")) is session


def test_certificates_of_another_cluster_of_the_same_name_are_refused(tmp_path: Path) -> None:
    """If all hosts agree, the local store is the wrong one, for example because a new CA was created."""
    # Our unit, but with a token that is not the store's.
    unit = (
        "@@installed\ndata=/var/lib/etcd\nconfig=/etc/etcd\netcdctl=/usr/local/bin/etcdctl\ntoken=another\n"
    )
    host = command_result(f"{marker_section('demo')}{unit}@@data\nmember\n\n@@end\n")
    spec = replace(cluster_spec(), source=tmp_path / "inventory.yaml")
    store = Store.beside(spec)
    store.save(store.prepare(spec, datetime.now(UTC)))
    session = fake_session(
        CannedHost("n1", {"observe": host}), CannedHost("n2", {"observe": BLANK}), spec=spec
    )
    with pytest.raises(NotOurs, match="demo was not deployed with the certificates in certs/demo") as caught:
        refuse_foreign_hosts(session, read_policy("status"))
    first_command = caught.value.hint.split("`")[1]  # commands are in backticks
    assert first_command == "certs.restore --from-hosts"
    # The task that replaces the store is not refused.
    assert refuse_foreign_hosts(session, read_policy("certs.restore", store=StoreUse.REPLACES)) is session


def test_a_stray_etcd_on_a_new_node_is_neither_unreachable_nor_to_be_restored() -> None:
    hosts = CannedHost("n1", {"observe": member_answer("demo")}), CannedHost("n2", {"observe": FOREIGN})
    session = refuse_foreign_hosts(fake_session(*hosts), TaskPolicy("add-node", needs_all_hosts=False))
    with pytest.raises(NotOurs, match=r"n2: etcd 3\.5\.30 from another installation") as caught:
        refuse_unreachable(session, ["n2"])
    assert "stop and disable it" in caught.value.hint
    assert "`" not in caught.value.hint


def test_data_of_an_unknown_etcd_does_not_make_a_new_node_a_former_member() -> None:
    assert task_to_join(HostState("n4", data=Data.MEMBER)) == "add-node"
