"""Which installations may be replaced, and which of their files are moved.

`deploy --replace` replaces an etcd that somebody else has installed. `in_data` and `in_installation` list the obstacles
to that, as pairs of a node and a reason.
"""

from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from etcdctl_remote.engine.installation.discovery.found import FoundEtcd
from etcdctl_remote.features.deploy.other_units import OtherEtcd
from etcdctl_remote.features.reinstall import clearing
from etcdctl_remote.features.reinstall.contents import ListedMember, MemberContents
from etcdctl_remote.features.reinstall.obstacles import ExaminedEtcd, in_data, in_installation
from etcdctl_remote.observed.connectivity.setup import urls_in
from etcdctl_remote.observed.host.file_state import PathState
from etcdctl_remote.observed.host.foreign import Foreign
from etcdctl_remote.observed.state import ClusterState, HostState
from etcdctl_remote.remote.runners import KUBEADM_ETCD, Container, Unit
from tests.unit.engine.preflight.host_facts import cluster

CLUSTER = cluster()
NODES = {node.name: node.address for node in CLUSTER.nodes}
ETCD = FoundEtcd(Unit("etcd.service"), {"name": "n1", "data-dir": "/var/lib/etcd"})
ON_OTHER_PORTS = {"listen-client-urls": "http://[::]:4001", "listen-peer-urls": "http://[::]:4002"}


def other_etcd(node="n1", etcd=ETCD, **flags):
    """Return the other installation's etcd on a node, with these additional flags."""
    return OtherEtcd(node, replace(etcd, flags={**etcd.flags, **flags}), is_started=True)


@given(
    wrong_addresses=st.sets(st.sampled_from(sorted(NODES))),
    with_log=st.sets(st.sampled_from(sorted(NODES))),
    same_name=st.booleans(),
    outsider=st.sampled_from(("", "far", "n1", "etcd")),
)
def test_wrong_addresses_and_names_neither_hide_nor_invent_a_member_elsewhere(
    wrong_addresses, with_log, same_name, outsider
):
    """Only a member outside our hosts is an obstacle, and then on every node.

    `outsider` is the name of that member; empty if there is none. The nodes in `wrong_addresses` are listed under an
    address that is not theirs. Those in `with_log` have a member list in their data; the others have only their flags.
    """
    names = {node: "etcd" if same_name else node for node in NODES}
    addresses = NODES | {node: f"10.9.9.{node[1:]}" for node in wrong_addresses}
    urls = {node: f"https://{address}:2380" for node, address in addresses.items()}
    members = [ListedMember(names[node], urls_in(urls[node]), id=int(node[1:])) for node in NODES]
    members += [ListedMember(outsider, urls_in("https://10.9.9.9:2380"), id=9)] if outsider else []
    founders = ",".join(f"{member.name}={member.urls[0]}" for member in members)
    examined = [
        ExaminedEtcd(
            other_etcd(node, name=names[node], **{"initial-cluster": founders}),
            MemberContents(sign_of_use="", member_id=int(node[1:]), members=tuple(members))
            if node in with_log
            else MemberContents(),
        )
        for node in NODES
    ]
    assert dict(in_data(CLUSTER, examined)).keys() == (NODES.keys() if outsider else set())


@pytest.mark.parametrize(
    ("others", "foreign", "reason"),
    [
        pytest.param([other_etcd()], (), None, id="a plain unit"),
        pytest.param(
            [other_etcd(etcd=replace(ETCD, runner=KUBEADM_ETCD))],
            (),
            "only a plain systemd unit",
            id="a static pod of kubeadm",
        ),
        pytest.param(
            [other_etcd(etcd=replace(ETCD, runner=Container("docker", "etcd"), mounts={}))],
            (),
            "only a plain systemd",
            id="a container",
        ),
        pytest.param(
            [other_etcd(etcd=replace(ETCD, differs_from_unit=("data-dir",)))],
            (),
            "does not show the data-dir",
            id="flags that the unit does not show",
        ),
        pytest.param(
            [other_etcd(**{"data-dir": "/"})], (), "no plain paths", id="the data directory is the root"
        ),
        pytest.param(
            [],
            (Foreign("/root/default.etcd", runs=True, unit="session-1.scope"),),
            "Only a plain systemd unit",
            id="started from a login session",
        ),
        pytest.param(
            [
                other_etcd(
                    etcd=replace(ETCD, runner=Unit("events.service")),
                    **ON_OTHER_PORTS,
                    **{"data-dir": "/srv/e"},
                )
            ],
            (),
            "a second etcd",
            id="a second etcd on other ports",
        ),
    ],
)
def test_only_plain_units_are_replaced(others, foreign, reason):
    """`others` are etcds whose settings were found, and `foreign` is what the host's observation shows of another etcd."""
    state = ClusterState({"n1": HostState("n1", foreign=foreign)})
    reasons = [text for _, text in in_installation(CLUSTER, state, others)]
    assert len(reasons) == (1 if reason else 0)
    assert all(reason in text for text in reasons)


def test_files_that_other_programs_may_share_stay():
    units = "/etc/systemd/system"
    etcd = replace(
        ETCD,
        unit_files=(
            f"{units}/etcd.service",
            f"{units}/service.d/all.conf",
            f"{units}/etcd.service.d/own.conf",
        ),
        environment_files={"name": "/etc/default/etcd", "data-dir": "/etc/environment"},
    )
    paths = dict.fromkeys(("/etc/etcd", "/usr/local/bin/etcd"), PathState("file"))
    state = ClusterState({"n1": HostState("n1", paths=paths)})

    def moved_files(**flags):
        examined = ExaminedEtcd(other_etcd(etcd=etcd, **flags), MemberContents())
        return clearing.move_plan(CLUSTER, state, [examined], "date").steps[-1].files

    own = (
        "/usr/local/bin/etcd",
        f"{units}/etcd.service",
        f"{units}/etcd.service.d/own.conf",
        "/etc/default/etcd",
    )
    # The drop-in for all services and /etc/environment stay. /etc/etcd is moved only if this etcd has a file there.
    assert moved_files() == own
    assert moved_files(**{"cert-file": "/etc/etcd/server.pem"}) == (*own, "/etc/etcd")
