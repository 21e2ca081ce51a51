"""A cluster without TLS is adopted, and moved to TLS step by step while it serves.

`tls.clients` goes from "off" (http) over "both" (serve both, advertise http) and "preferred" (serve both, advertise https)
to "on" (https only). A *plain* client uses http.
"""

import re
import socket
import time
from dataclasses import replace

import pytest
import yaml

from tests import exit_codes
from tests.cluster import adopting, clients, drive, invariants, postgres, terminal
from tests.cluster.installers import INSTALLERS, installed_cluster
from tests.cluster.killing import KILLED, PROGRAM_KILLED_AT
from tests.reporting import SUMMARY_LINE

pytestmark = pytest.mark.cluster

INSTALLER = INSTALLERS["percona"]


def adopt(lab):
    inventory, _ = adopting.write_inventory(lab)
    assert inventory["tls"] == {"clients": "off", "peers": "off"}
    drive.must(lab, "adopt", "-y")


def schemes(lab, key):
    """Return the schemes of the URLs in the member list. `key` is "clientURLs" or "peerURLs"."""
    members = invariants.ask_member(lab.nodes[0], "member", "list")["members"]
    return {url.partition(":")[0] for member in members for url in member[key]}


def deploy(lab, *flags, clients, peers="on"):
    """Deploy with these values of `tls.clients` and `tls.peers`."""
    adopting.edit(lab, tls={"clients": clients, "peers": peers})
    return drive.run(lab, "deploy", "-y", *flags)


def refusal(lab, *, clients, peers="on"):
    """Return the JSON of a deploy with these values, which must be refused."""
    adopting.edit(lab, tls={"clients": clients, "peers": peers})
    return drive.ends(lab, exit_codes.REFUSED, "deploy", "-y").json()


@pytest.mark.parametrize("version", ["3.5.37", "3.7.5"])
def test_peers_and_then_clients_get_tls_without_a_failed_write(
    lab_factory, tmp_path, record_property, version
):
    lab = lab_factory(version=version)
    installer = replace(INSTALLER, version=version)
    with installed_cluster(lab, installer, tmp_path):
        adopt(lab)
        # One warning for the clients, and one for the peers.
        assert drive.document(lab, "status")["advice_codes"] == ["no-tls", "no-tls"]

        # Under plain clients, all steps work but the last, which would lock them out.
        with adopting.traffic(lab, installer, tmp_path) as writes:
            assert deploy(lab, clients="off").code == 0
            assert (schemes(lab, "peerURLs"), schemes(lab, "clientURLs")) == ({"https"}, {"http"})
            adopting.edit(lab, clients={"app": {}})
            assert deploy(lab, clients="both").code == 0
            assert schemes(lab, "clientURLs") == {"http"}
            # A declared client is given only https URLs.
            assert "http:" not in (lab.state / f"clients/{lab.name}/app/current/endpoints").read_text()
            refused = refusal(lab, clients="on")
        record_property(SUMMARY_LINE, f"to TLS on {version}: {clients.summary(writes)}")
        # Find the address under which the members see this computer, and so the test's plain writers.
        with socket.create_connection((lab.nodes[0].address, 2379)) as idle:
            own_address = idle.getsockname()[0]
        assert refused["error_code"] == "plain-clients"
        assert re.findall(r"\d+[.][\d.]+", refused["hosts"]["n1"]) == [own_address]
        # The inventory still says "on", so this task would lock them out too.
        assert drive.run(lab, "rotate-certs", "--ca", "--confirm", lab.name).code == exit_codes.REFUSED

        # With clients that use TLS, the last step works too.
        clients.equip(lab, tmp_path)
        with clients.writing_patiently(lab, tmp_path) as writes:
            done = deploy(lab, clients="on")
        assert done.code == 0, done
        invariants.assert_nothing_lost(lab, writes)
        assert (schemes(lab, "clientURLs"), drive.document(lab, "status")["advice"]) == ({"https"}, [])
        drive.assert_converged(lab)

        assert "--allow no-tls" in refusal(lab, clients="both")["hint"]
        assert refusal(lab, clients="on", peers="off")["host_codes"]["n1"] == "tls-differs"


def test_a_silent_connection_counts_as_plain_and_allow_overrules(lab3, tmp_path):
    with installed_cluster(lab3, INSTALLER, tmp_path):
        adopt(lab3)
        with socket.create_connection((lab3.nodes[1].address, 2379)) as idle:
            assert idle.getsockname()[0] in refusal(lab3, clients="on")["hosts"]["n2"]
            for flags in ((), ("-y",), ("--confirm", lab3.name)):
                error = drive.ends(lab3, exit_codes.REFUSED, "deploy", *flags).json()
                assert error["error_code"] == "plain-clients"
                assert list(error["hosts"]) == ["n2"]
                assert "--allow plain-clients" in error["hint"]
            assert deploy(lab3, "--confirm", lab3.name, "--allow", "plain-clients", clients="on").code == 0
        assert schemes(lab3, "clientURLs") == schemes(lab3, "peerURLs") == {"https"}


def test_a_person_sees_the_plain_clients_and_can_lock_them_out(lab3, tmp_path):
    with installed_cluster(lab3, INSTALLER, tmp_path):
        adopt(lab3)
        adopting.edit(lab3, tls={"clients": "on", "peers": "off"})
        question = rf"\({lab3.name}\)"  # only the question has the name in brackets
        with socket.create_connection((lab3.nodes[1].address, 2379)) as idle:
            declined = terminal.run(lab3, "deploy", "-y", answers=[(question, "y")])
            assert declined.code == exit_codes.REFUSED, declined
            assert schemes(lab3, "clientURLs") == {"http"}, declined
            assert list(drive.lines_with(declined.out, "n2", idle.getsockname()[0]))
            assert "--confirm" not in declined.out
        with socket.create_connection((lab3.nodes[1].address, 2379)):
            done = terminal.run(lab3, "deploy", answers=[(question, lab3.name)])
        assert done.code == 0, done
        assert schemes(lab3, "clientURLs") == {"https"}, done


def test_a_deploy_killed_between_member_update_and_restart_is_finished(lab3, tmp_path):
    """Between its `member update` and its restart, the other members cannot reach the member that is moving to TLS."""
    with installed_cluster(lab3, INSTALLER, tmp_path):
        adopt(lab3)
        adopting.edit(lab3, tls={"clients": "off", "peers": "on"})
        titles = [
            step["step"]
            for stage in drive.run(lab3, "plan", "-o", "json").json()["stages"]
            for step in stage["steps"]
        ]
        # Find the step by its number, because after an election another member moves first.
        member_update = next(str(number) for number, step in enumerate(titles) if "https://" in step)
        with adopting.traffic(lab3, INSTALLER, tmp_path, wait=1.0):
            # Kill the run right after the step with that number.
            kill_point = ("any", member_update, "after")
            assert drive.run(lab3, *kill_point, "deploy", "-y", program=PROGRAM_KILLED_AT).code == KILLED
            assert schemes(lab3, "peerURLs") == {"http", "https"}
            drive.deploy(lab3)
        assert schemes(lab3, "peerURLs") == {"https"}
        drive.assert_converged(lab3)


def test_two_schemes_are_refused_on_an_old_patch_with_advice_to_upgrade(lab_factory, tmp_path):
    lab = lab_factory(version="3.4.23")
    with installed_cluster(lab, replace(INSTALLER, version="3.4.23"), tmp_path):
        adopt(lab)
        with drive.assert_untouched(lab, but="/var/lib/etcd/"):
            done = deploy(lab, clients="both", peers="off")
        assert done.code == exit_codes.REFUSED, done
        assert "`upgrade --to 3.4." in done.err, done


def test_a_new_cluster_always_has_tls(lab3):
    drive.edit(lab3, tls="{clients: off}")
    with drive.assert_untouched(lab3):
        drive.ends(lab3, exit_codes.REFUSED, "deploy", "-y", codes="tls-differs")


@pytest.mark.alone
@pytest.mark.timeout(1200)
def test_patroni_keeps_its_primary_all_the_way_to_tls(lab3, tmp_path, record_property):
    """Patroni itself restarts once, for its new protocol. PostgreSQL keeps running meanwhile."""
    # Patroni's `etcd3` section, without TLS.
    plain = {"hosts": [f"{node.address}:2379" for node in lab3.nodes]}
    with (
        installed_cluster(lab3, INSTALLER, tmp_path),
        postgres.folder() as base,
        postgres.serving(base, plain) as patroni,
    ):
        out = base / "given"
        out.mkdir(mode=0o755)
        start_time = patroni.ask("select pg_postmaster_start_time()")
        adopt(lab3)

        # Serve both schemes, and give Patroni its settings for https.
        assert deploy(lab3, clients="both").code == 0
        issued = drive.document(lab3, "certs.issue", "--kind", "patroni", "--out", str(out))
        patroni.restart_patroni(yaml.safe_load(issued["patroni"])["etcd3"])

        # Patroni follows the advertised URLs, so they must change before http ends.
        assert "`tls.clients: preferred`" in str(refusal(lab3, clients="on"))
        assert "--allow locks-out" in refusal(lab3, clients="preferred")["hint"]
        assert deploy(lab3, "--confirm", lab3.name, "--allow", "locks-out", clients="preferred").code == 0
        # Patroni reads the advertised URLs again within ten times its ttl.
        postgres.until(
            lambda: deploy(lab3, clients="on").code == 0,
            seconds=12 * postgres.TTL,
            log=lambda: deploy(lab3, clients="on").err,
        )

        time.sleep(postgres.TTL + 10)  # long enough for Patroni's leader key to expire
        assert patroni.ask("select pg_is_in_recovery()") == "False"  # it is still the primary
        assert patroni.ask("select pg_postmaster_start_time()") == start_time
        # Neither "demoted" nor "demoting".
        assert "demot" not in patroni.log, patroni.log
        assert patroni.longest_gap < 2, postgres.summary(patroni)  # seconds
        record_property(SUMMARY_LINE, f"PostgreSQL on the way to TLS: {postgres.summary(patroni)}")
