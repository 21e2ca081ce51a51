"""A harmful change since the members started still causes a refusal, however unusual their set-up is.

The fixture `cluster` is an etcd that was installed by hand. A setup is one member's settings, unit options and files.
`attach_working` starts it with a change to each setup, and attaches it. `cluster.edit` writes files without a restart. Our
library cannot parse a certificate with EXPLICIT_CA_FALSE, but etcd can.
"""

import re
from dataclasses import replace

import pytest

from etcdctl_remote.features.lab.hosts import execute
from tests import exit_codes
from tests.cluster import adopting, attached, drive, saved_cluster
from tests.lab.fixture_types import NEWEST
from tests.matrix.mistakes.certificates import PAST, Certificate
from tests.matrix.mistakes.setups import CA, File, key_of

from .acceptance import assert_restart_refused, attach_behind_nat, attach_working
from .changes import EXPLICIT_CA_FALSE, PEER_FILE, only_etcd_reaches_peers, reissue

pytestmark = pytest.mark.cluster

BLOCK_PEERS = "iptables -w -I OUTPUT -p tcp --syn --dport 2380 -j REJECT"


def assert_refused_for_the_firewall(lab, *words):
    hosts = drive.ends(lab, exit_codes.REFUSED, *words).hosts
    assert list(drive.lines_with(hosts["n3"], "2380", "`sudo iptables")), hosts


def test_files_that_have_changed_since_the_start_are_judged(cluster):
    attach_working(cluster, lambda setup: setup)
    dry_run = attached.run(cluster.lab, "restart -n")
    # Each of the three members connects to the two others.
    assert re.search(r"\s6\s.*\s6\s", dry_run.err)

    usual = cluster.setups["n3"]
    key = key_of(PEER_FILE)

    # Each wrong setup, by the values that the refusal must name.
    changes = {
        (CA, "other CA"): usual.with_files({CA: File(Certificate("other CA").pem())}),
        (PEER_FILE, usual.host.address): reissue(usual, [PEER_FILE], addresses=(usual.host.second,)),
        (key,): usual.with_files({key: replace(usual.files[key], owner="root")}),
        (PEER_FILE, "`certs`"): reissue(usual, [PEER_FILE], days=PAST, extensions=(EXPLICIT_CA_FALSE,)),
    }
    for values, changed in changes.items():
        cluster.edit({"n3": changed})
        assert_restart_refused(cluster, "n3", *values)


def test_a_config_file_that_now_names_an_older_and_wrong_ca_is_judged(cluster):
    # This file exists before the members start, so only the config file is newer than their processes.
    other = "/etc/etcd/other-ca.pem"
    attach_working(
        cluster, lambda setup: setup.with_files({other: File(Certificate("other CA").pem())}), style="file"
    )
    cluster.edit({"n3": cluster.setups["n3"].with_settings({"peer-trusted-ca-file": other})})
    assert_restart_refused(cluster, "n3", "other CA", other)


def test_members_whose_client_port_is_closed_to_us_do_not_restart_together(cluster):
    attach_working(cluster, lambda setup: setup)
    before = attached.processes(cluster.lab)
    for target in ("DROP", "REJECT"):
        for node in cluster.lab.nodes:
            # `--syn` blocks only new connections, so the members keep serving.
            execute(node, 'iptables -w -I OUTPUT -p tcp --syn --dport 2379 -j "$1"', target)
        attached.refused(cluster.lab, f"restart --confirm {cluster.lab.name}", codes="quorum-unknown")
    assert attached.processes(cluster.lab) == before


def test_adopt_refuses_members_that_could_not_reconnect(cluster):
    same_ca = {CA: File(cluster.ca.pem())}
    setups = {name: setup.with_files(same_ca) for name, setup in cluster.working.items()}
    cluster.create_working(NEWEST, "variables", setups)
    adopting.write_inventory(cluster.lab)
    execute(cluster.lab.node("n3"), BLOCK_PEERS)
    assert_refused_for_the_firewall(cluster.lab, "adopt", "--dry-run")


def test_a_certificate_that_we_cannot_parse_is_judged_by_the_peers(cluster):
    attach_working(cluster, lambda setup: reissue(setup, extensions=(EXPLICIT_CA_FALSE,)))
    cluster.edit({"n3": reissue(cluster.setups["n3"], [PEER_FILE], issuer=Certificate("other CA"))})
    assert_restart_refused(cluster, "n3", ":2380", "`logs --node")


def test_a_firewall_that_also_blocks_etcds_user_is_refused(cluster):
    attach_working(cluster, only_etcd_reaches_peers)
    execute(cluster.lab.node("n3"), BLOCK_PEERS)
    assert_restart_refused(cluster, "n3", "2380", "`sudo iptables")


def test_restart_is_refused_once_nat_no_longer_works(cluster):
    attach_behind_nat(cluster)
    # n1's name resolves to an address that no host has, and NAT translates it. The new rule exempts it from NAT on n3.
    unused = cluster.working["n1"].host.unused
    execute(
        cluster.lab.node("n3"),
        'iptables -w -t nat -I OUTPUT -d "$1" -m comment --comment unusual -j ACCEPT',
        unused,
    )
    assert_restart_refused(cluster, "n3", "n1.etcd.test", unused)


@pytest.mark.preinstalled
def test_all_that_would_restart_our_members_tests_their_connections(lab3, tmp_path):
    saved_cluster.restore(lab3)
    drive.must(lab3, "certs.issue", "--name", "app", "--out", str(tmp_path))
    before = attached.processes(lab3)
    execute(lab3.node("n3"), BLOCK_PEERS)
    drive.must(lab3, "plan")  # it would restart nothing

    for task in ("restart", "reboot"):
        for flag in ("--dry-run", "-y"):
            assert_refused_for_the_firewall(lab3, task, "--node", "n3", flag)
    assert_refused_for_the_firewall(lab3, "rotate-certs", "--ca", "-n")
    assert_refused_for_the_firewall(lab3, "certs.revoke", "--name", "app", "-n")
    drive.edit(lab3, settings="{heartbeat-interval: 200}")
    assert_refused_for_the_firewall(lab3, "plan")
    assert_refused_for_the_firewall(lab3, "deploy", "-n")
    assert attached.processes(lab3) == before
