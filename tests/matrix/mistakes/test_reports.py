"""Reports of users, each with the answer that would have helped them.

The fixture `cluster` is an etcd that was installed by hand on n1 to n3. A setup is one member's settings, unit options and
files, and `cluster.working` has a correct one for each node. The style says where the settings are kept: "flags",
"variables" or "file". `cluster.client` is a fourth host, from which `oracle` asks etcdctl whether the members work.
`plant` keeps a command running there, in the unit `planted`.
"""

import re
import time
from dataclasses import replace

import pytest

from etcdctl_remote.features.lab.hosts import execute
from tests import exit_codes
from tests.cluster import adopting, attached, drive, slowness
from tests.cluster.follow_advice import run_and_confirm
from tests.matrix.mistakes import oracle
from tests.matrix.mistakes.certificates import CLIENT, PAST, Certificate
from tests.matrix.mistakes.hand_made import (
    await_logged,
    host_of,
    plant,
    plant_repeating,
    remove_second_address,
)
from tests.matrix.mistakes.mistake import word
from tests.matrix.mistakes.setups import CA, CA_NAME, DATA, LOOPBACK, PKI, working_setups
from tests.matrix.mistakes.verdicts import FIREWALL, LARGE_DATABASE, blames
from tests.waiting import until

pytestmark = pytest.mark.cluster

OLDEST = "3.4.23"
# A Perl program that opens 1000 connections, and keeps them.
LEAK_CONNECTIONS = "@held = map { IO::Socket::INET->new($ARGV[0]) or die } 1 .. 1000; sleep"
# Gives the oracle's key another value of four letters, only in this member's database.
CHANGE_VALUE = f"""set -e; systemctl stop etcd
sed -i "s/kept/$1/g" {DATA}/member/snap/db; systemctl start --no-block etcd"""
# Matches "on each", "on n1" or "on n1, n2 and n3". The group is the text after "on".
ON_HOSTS = re.compile(r"\bon (each|every|all|n\d(?:(?:, | and )n\d)*)\b", re.IGNORECASE)


def restart_broken(cluster, changed):
    cluster.restart(changed)
    assert oracle.await_settled(cluster).broken


def listening_on_loopback(cluster):
    wrong = {"listen-peer-urls": f"https://{LOOPBACK}:2380"}
    return {name: setup.with_settings(wrong) for name, setup in cluster.working.items()}


def advice(cluster):
    return attached.status(cluster.lab)["advice"]


def assert_named(lines, *words):
    """Assert that one of the lines has all the words."""
    assert any(all(re.search(word(name), line) for name in words) for line in lines), "\n".join(lines)


def firewall_commands(lines, names):
    """Yield a host and a command for each advised iptables command.

    The hosts are those after the last "on" before the command, or else those in its line. If none is named, all are meant.
    """
    for line in lines:
        for command in re.finditer(r"`(sudo iptables [^`]+)`", line):
            # The hosts after the last "on", or the whole line if it has no "on".
            *_, place = (line, *ON_HOSTS.findall(line[: command.start()]))
            for name in [name for name in names if re.search(word(name), place)] or names:
                yield name, command[1]


def test_members_behind_a_closed_peer_port_get_the_commands_that_open_it(cluster):
    cluster.create_attached()
    restart_broken(
        cluster, {name: replace(setup, closed={"2380": "DROP"}) for name, setup in cluster.working.items()}
    )

    lines = advice(cluster)
    # `blames` searches for a pattern, but ignores a denial such as "this is not a firewall".
    assert any("2380" in line and blames("firewall", line) for line in lines), lines
    assert not any(blames(f"{LARGE_DATABASE}|`diagnose", line) for line in lines), lines

    commands = list(firewall_commands(lines, list(cluster.working)))
    assert commands, lines
    for name, command in commands:
        execute(cluster.lab.node(name), command)
    cluster.await_working()
    attached.await_healthy(cluster.lab)


def test_leaked_connections_fail_health_and_status_names_the_limit_and_their_source(cluster):
    limited = {name: replace(setup, limits={"LimitNOFILE": 1024}) for name, setup in cluster.working.items()}
    cluster.create_attached(OLDEST, changed=limited)  # newer versions close a connection without a handshake
    url = oracle.advertised_url(cluster, "n2")
    plant(cluster.client, "perl", "-MIO::Socket::INET", "-e", LEAK_CONNECTIONS, url.removeprefix("https://"))
    until(lambda: list(oracle.ask(cluster).unusable) == ["n2"], "n2 without room for a connection")

    endpoints = drive.ends(cluster.lab, exit_codes.FAILED, "health").json()["endpoints"]
    assert url in [endpoint["endpoint"] for endpoint in endpoints if not endpoint["healthy"]]
    assert_named(advice(cluster), "n2", "LimitNOFILE", cluster.client.address)


@pytest.fixture
def rebuilt(cluster):
    """n3 has no data, and its certificates come from a new CA with the name of the old one."""
    cluster.create_attached()
    hosts = [setup.host for setup in cluster.working.values()]
    new_setups = working_setups(hosts, host_of(cluster.client), Certificate(CA_NAME))
    execute(cluster.lab.node("n3"), 'systemctl stop etcd; rm -r "$1"', DATA)
    restart_broken(cluster, {"n3": new_setups["n3"]})
    return cluster


def test_status_and_certs_name_a_new_ca_with_the_old_name(rebuilt):
    assert_named(advice(rebuilt), "n3", CA)
    certs = drive.run(rebuilt.lab, "certs")
    complaints = [line for line in f"{certs.out}{certs.err}".splitlines() if "ok" not in line.split()]
    assert_named(complaints, "n3", CA)


def test_replace_node_refuses_a_host_with_a_new_ca_before_it_changes_the_members(rebuilt):
    before = oracle.etcdctl(rebuilt, "member", "list")
    done = run_and_confirm(rebuilt.lab, "replace-node", "--name", "n3")
    assert oracle.etcdctl(rebuilt, "member", "list") == before, str(done)
    assert done.code == exit_codes.REFUSED, str(done)
    assert_named([done.err], CA)


@pytest.mark.parametrize("task", ["status", "diagnose"])
def test_an_application_with_an_expired_certificate_is_named_by_its_address(cluster, task):
    cluster.create_attached()
    path = f"{PKI}/expired.pem"
    cluster.give_client(path, Certificate("billing", cluster.ca, usages=(CLIENT,), days=PAST))
    etcdctl = oracle.etcdctl_words(oracle.advertised_url(cluster, "n2"), seconds=1, certificate=path)
    plant_repeating(cluster.client, *etcdctl, "get", oracle.KEY)
    await_logged(cluster.lab.node("n2"), "certificate has expired", times=10)  # etcd's words

    report = drive.run(cluster.lab, task, "-o", "json").json()
    lines = report["advice"] if task == "status" else [str(finding) for finding in report["findings"]]
    assert_named(lines, cluster.client.address, "expired")


def test_a_flag_that_is_also_a_variable_is_named_on_3_4(cluster):
    cluster.create_attached(OLDEST, "flags")
    restart_broken(cluster, {"n3": replace(cluster.working["n3"], variables={"ETCD_DATA_DIR": DATA})})
    await_logged(cluster.lab.node("n3"), "ETCD_DATA_DIR")
    assert_named(advice(cluster), "n3", "ETCD_DATA_DIR")


def test_a_disk_that_has_stalled_is_named_on_3_4(cluster):
    cluster.create_attached(OLDEST, "flags")
    node = cluster.lab.node("n3")
    etcdctl = oracle.etcdctl_words(oracle.advertised_url(cluster, "n1"), seconds=2)
    plant_repeating(cluster.client, *etcdctl, "put", "load", "x" * 2000)
    with slowness.stalling_disk(cluster.lab, node):
        time.sleep(30)
    execute(cluster.client, "systemctl stop planted")
    await_logged(node, "sync duration of")  # etcd's words
    cluster.await_working()

    done = drive.run(cluster.lab, "diagnose", "-o", "json")
    findings = [(finding["code"], finding["node"]) for finding in done.json()["findings"]]
    assert ("slow-disk", "n3") in findings, str(done)


@pytest.mark.preinstalled
def test_deploy_refuses_to_advertise_an_address_on_which_etcd_would_not_listen(lab_factory):
    lab = lab_factory(nodes=4)
    node = lab.node("n3")
    # A second address for n3, which the inventory advertises while etcd would listen on the first.
    second = host_of(node).second
    drive.list_only_nodes(lab, "n1", "n2", "n3")
    drive.edit_node(lab, "n3", f"{{host: {node.address}, address: {node.address}, advertise: {second}}}")
    execute(node, 'ip address add "$1/24" dev eth0', second)
    try:
        done = drive.run(lab, "deploy", "-y")
    finally:
        remove_second_address(node)

    assert done.code != 0, str(done)
    assert not blames(FIREWALL, done.err), str(done)
    # The error names both keys of the inventory, each after a backtick or a dot.
    assert re.search(r"[`.]advertise\b", done.err), str(done)
    assert re.search(r"[`.]address\b", done.err), str(done)


def test_restart_takes_up_an_edited_unit_without_a_quorum_and_without_a_reload(cluster):
    cluster.create_attached(style="flags")
    restart_broken(cluster, listening_on_loopback(cluster))
    cluster.edit(cluster.working)
    assert execute(cluster.lab.node("n1"), "systemctl show -P NeedDaemonReload etcd").strip() == "yes"

    attached.run_advised(cluster.lab, "restart")
    assert oracle.ask(cluster, seconds=10).unusable == {}
    assert attached.status(cluster.lab)["state"] == "healthy"


def test_check_tells_a_broken_attached_cluster_from_a_healthy_one_and_changes_no_file(cluster):
    def check():
        before = adopting.files(cluster.lab), attached.processes(cluster.lab)
        done = drive.run(cluster.lab, "check")
        assert (adopting.files(cluster.lab), attached.processes(cluster.lab)) == before
        return done

    cluster.create_attached()
    healthy = check()
    assert healthy.code == 0, str(healthy)

    restart_broken(cluster, listening_on_loopback(cluster))
    broken = check()
    assert broken.code == exit_codes.FAILED, str(broken)


def test_a_port_that_was_set_after_the_start_is_named_and_restart_follows_it(cluster):
    cluster.create_attached()
    url = f"https://{cluster.lab.node('n3').address}:20120"
    new_port = {"listen-client-urls": url, "advertise-client-urls": url}
    cluster.edit({"n3": cluster.working["n3"].with_settings(new_port)})
    assert_named(advice(cluster), "n3", "ETCD_LISTEN_CLIENT_URLS", url)

    attached.run_advised(cluster.lab, "restart --node n3")
    cluster.await_working()
    assert advice(cluster) == []


def test_recover_refuses_members_that_all_run_and_names_one_to_rebuild_from(cluster):
    cluster.create_attached()
    restart_broken(cluster, listening_on_loopback(cluster))
    done = drive.ends(cluster.lab, exit_codes.REFUSED, "recover", "--confirm", cluster.lab.name)
    assert re.search(r"`recover --node n[123]\b", done.err), str(done)

    for name in ("n2", "n3"):
        execute(cluster.lab.node(name), CHANGE_VALUE, f"at{name}")
    in_doubt = drive.ends(cluster.lab, exit_codes.REFUSED, "recover", "--confirm", cluster.lab.name)
    assert "recover --node NODE" in in_doubt.commands
    assert not re.search(r"`recover --node n[123]\b", in_doubt.err)
