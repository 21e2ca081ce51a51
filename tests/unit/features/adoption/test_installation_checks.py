"""All obstacles to an adoption are found in one run, and each is reported as a sentence.

`installation(N, **flags)` is a member nN at 10.0.0.N that another tool has installed. `cluster_of` returns the inventory
that `adopt` would write for it.
"""

from dataclasses import replace

import pytest

from etcdctl_remote.desired.inventory.model import Version
from etcdctl_remote.engine.installation.discovery.config import ignored_settings
from etcdctl_remote.features.adoption.installation_checks import member_obstacles, obstacles_between_members

from .installations import cluster_of, installation


def obstacles(etcd):
    return list(member_obstacles(cluster_of(installation()), etcd))


def test_all_obstacles_of_a_member_are_listed_without_a_line_number():
    etcd = installation(force_new_cluster="true", peer_crl_file="/crl", data_dir="/var/lib")
    lines = obstacles(replace(etcd, unit="etcd3.service", systemd={"RequiredBy": ["patroni.service"]}))
    expected = (
        "`force-new-cluster`",
        "`peer-crl-file`",
        "patroni.service requires",
        "describe it: /var/lib is a system",  # no `FILE:LINE` comes before the reason
    )
    for words, line in zip(expected, lines, strict=True):
        assert words in line


def test_a_stored_peer_url_of_localhost_is_reported_with_the_command_to_fix_it():
    etcd = installation()
    # `etcd.member` is what was observed of the member, and its `members` is the stored member list.
    entry = replace(etcd.member.members[0], peer_urls=("http://localhost:2380",))
    (obstacle,) = obstacles(replace(etcd, member=replace(etcd.member, members=(entry,))))
    assert "member update 1 --peer-urls=http://10.0.0.1:2380`" in obstacle


def test_each_difference_between_hosts_is_a_sentence():
    members = {"a": installation(1), "b": replace(installation(2), user="root", go_variables=("GOGC=50",))}
    assert list(obstacles_between_members(members)) == [
        "the hosts differ in `service.Environment`: a has the default, b has GOGC=50",
        "the hosts differ in `user`: a has etcd, b has root",
    ]


@pytest.mark.parametrize(("gomaxprocs", "differences"), [("$(nproc)", 0), ("4", 1)])
def test_a_gomaxprocs_computed_by_nproc_is_no_difference(gomaxprocs, differences):
    """The two processes run with GOMAXPROCS=1 and 2. That follows from the hosts if the unit computes the value."""
    unit = {"ExecStart": [f"/bin/bash -c GOMAXPROCS={gomaxprocs} etcd"]}
    members = {
        f"n{n}": replace(installation(n), systemd=unit, go_variables=(f"GOMAXPROCS={n}",)) for n in (1, 2)
    }
    assert len(list(obstacles_between_members(members))) == differences


@pytest.mark.parametrize(
    ("version", "flags", "left_out"),
    [
        pytest.param("3.5.37", {"enable-v2": "true", "debug": "false"}, ["debug"], id="unknown to 3.5"),
        pytest.param(
            "3.6.18",
            {"enable-v2": "true", "experimental-memory-mlock": "true"},
            ["enable-v2"],
            id="removed in 3.6",
        ),
        pytest.param(
            "3.7.5", {"experimental-memory-mlock": "true"}, ["experimental-memory-mlock"], id="removed in 3.7"
        ),
        pytest.param(
            "3.7.5", {"socket-reuse-port": "true"}, ["socket-reuse-port"], id="not read from a file"
        ),
        pytest.param(
            "3.5.37",
            {"auto-tls": "true", "listen-client-urls": "https://a:1", "cert-file": "/c"},
            ["auto-tls"],
            id="a certificate wins over auto-tls",
        ),
        pytest.param(
            "3.5.37",
            {"auto-tls": "true", "listen-client-urls": "https://a:1"},
            [],
            id="auto-tls is in effect",
        ),
    ],
)
def test_what_etcd_ignores_in_a_config_file_is_left_out(version, flags, left_out):
    assert list(ignored_settings(flags, Version.parse(version), in_file=True)) == left_out
