"""Reports of users whose etcd was healthy. Each test follows the advice, until the application works.

`cluster` has three members that are installed by hand and then attached, and a fourth host, `cluster.client`, for the
applications. An application's `start` returns whether it works. `check_from` runs `check --from` with that host, and
`plant_repeating` leaves a program running on it.
"""

import re
from dataclasses import replace

import pytest
import yaml

from etcdctl_remote.features.lab.hosts import execute
from tests import exit_codes
from tests.cluster import adopting, attached, drive
from tests.matrix.applications.real_programs import (
    CONFIG,
    ApiServer,
    Patroni,
    check_from,
    client_certificate,
    passing_nodes,
    program_log,
)
from tests.matrix.mistakes import oracle
from tests.matrix.mistakes.hand_made import HandMade, plant_repeating
from tests.matrix.mistakes.setups import CA, CA_NAME, key_of
from tests.waiting import until

pytestmark = pytest.mark.cluster

CURL = ("curl", "-sSm5", "--cacert", CA, "--cert", oracle.CERTIFICATE, "--key", key_of(oracle.CERTIFICATE))
ROOT = "root:password-of-root"


def with_settings(cluster, **settings):
    """Return each member's working set-up, with these settings of etcd changed."""
    changes = {name.replace("_", "-"): value for name, value in settings.items()}
    return {name: setup.with_settings(changes) for name, setup in cluster.working.items()}


def await_rejection(cluster, *values):
    """Wait until `status` warns of a rejected client, with these values. The cluster stays healthy."""

    def is_warned():
        status = attached.status(cluster.lab)
        assert status["state"] == "healthy"
        coded = zip(status["advice_codes"], status["advice"], strict=True)
        return any(
            code == "client-rejected" and all(value in line for value in values) for code, line in coded
        )

    until(is_warned, f"no warning with {values}", pause=1.0)


def assert_check_fails(cluster, code, *values):
    done = check_from(cluster)
    assert done.code == exit_codes.FAILED, done
    texts = [str(finding) for finding in done.json()["findings"] if finding["code"] == code]
    assert any(all(value in text for value in values) for text in texts), done


def assert_works(cluster, application):
    assert application.start(cluster), program_log(cluster)
    done = check_from(cluster)
    assert done.code == 0, done
    assert passing_nodes(done, application.title), done


def client_needs(cluster):
    return attached.ends(cluster.lab, 0, "check").json()["clients"]


def warnings_of_check(cluster):
    return [row for row in attached.ends(cluster.lab, 0, "check").json()["result"] if row["result"] == "warn"]


def test_an_api_server_without_certificates(cluster):
    cluster.create_attached()
    working = ApiServer.working(cluster)
    assert not working.with_settings(certfile=None, keyfile=None).start(cluster)

    address = cluster.client.address
    reason = "didn't provide a certificate"  # etcd's words
    await_rejection(cluster, reason, f"check --from {address}")
    assert reason in drive.run(cluster.lab, "diagnose").out
    assert_check_fails(cluster, "wrong-certificate", "--etcd-certfile", CA_NAME)
    assert_works(cluster, working)


def test_a_client_that_shares_no_tls_version_with_etcd(cluster):
    cluster.create_attached(changed=with_settings(cluster, tls_min_version="TLS1.3"))
    url = f"{oracle.advertised_url(cluster, 'n1')}/version"
    for _ in range(3):  # etcd rejects some of our own probes, which must cause no warning
        assert client_needs(cluster)["members"][0]["tls_versions"] == ["TLSv1.3"]
        assert check_from(cluster).code == 0
    assert attached.status(cluster.lab)["advice"] == [], "our own probes were counted"

    plant_repeating(cluster.client, *CURL, "--tls-max", "1.2", url)
    await_rejection(cluster, cluster.client.address, "unsupported versions")  # etcd's words
    assert "etcdserver" in execute(cluster.client, '"$@"', *CURL, "--tlsv1.3", url)


def test_a_client_without_a_login_after_auth_was_turned_on(cluster):
    cluster.create_attached()
    for words in (f"user add {ROOT}", "user grant-role root root", "auth enable"):
        oracle.etcdctl(cluster, *words.split())
    attach_section = yaml.safe_load(cluster.lab.inventory.read_text())["attach"]
    adopting.edit(cluster.lab, attach=attach_section | {"root_password": "env:ETCD_ROOT"})
    patroni = replace(Patroni.working(cluster), root_login=("--user", ROOT))
    # With auth on, the JSON gateway, which Patroni uses, refuses a certificate that has a common name.
    nameless = patroni.with_certificate(client_certificate(cluster, name=""))
    user, password = ROOT.split(":")

    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("ETCD_ROOT", password)
        assert all(member["login"] and member["certificate"] for member in client_needs(cluster)["members"])
        assert not patroni.start(cluster)
        assert_check_fails(cluster, "client-login", "etcd3.cert")
        assert not nameless.start(cluster)
        assert_check_fails(cluster, "client-login", "etcd3.username")
        assert not nameless.with_settings(username="pg", password=password).start(cluster)
        assert_check_fails(cluster, "client-login", "etcd3.username")
        assert_works(cluster, nameless.with_settings(username=user, password=password))
        assert password not in str(check_from(cluster))

        # The API server uses gRPC, where the certificate's common name is the user.
        assert not ApiServer.working(cluster).start(cluster)
        assert_check_fails(cluster, "client-login", '"application"', "--etcd-certfile")
        write = oracle.etcdctl_words(oracle.advertised_url(cluster, "n1"), seconds=2)
        plant_repeating(cluster.client, *write, "put", "a", "b")
        await_rejection(cluster, '"application"', "permission denied")  # etcd's words


def test_a_gateway_that_is_off_because_etcd_3_4_reads_a_file(cluster):
    cluster.create_attached(version="3.4.23", style="file")
    request = (*CURL, "-d", '{"key": "YQ=="}', f"{oracle.advertised_url(cluster, 'n1')}/v3/kv/range")
    assert "404" in execute(cluster.client, '"$@"', *request)

    warnings = warnings_of_check(cluster)
    assert [(row["node"], row["check"]) for row in warnings] == [
        (name, "gateway") for name in cluster.working
    ]
    assert list(drive.lines_with(warnings[0]["message"], "enable-grpc-gateway", "/etc/etcd/etcd.yaml"))
    assert not Patroni.working(cluster).start(cluster)
    assert_check_fails(cluster, "client-api", "enable-grpc-gateway")

    cluster.edit(with_settings(cluster, enable_grpc_gateway=True))
    attached.run_advised(cluster.lab, "restart")
    assert "revision" in execute(cluster.client, '"$@"', *request)
    assert warnings_of_check(cluster) == []
    assert_works(cluster, Patroni.working(cluster))


def test_patroni_with_the_section_for_v2(cluster):
    cluster.create_attached()
    assert not replace(Patroni.working(cluster), section="etcd").start(cluster)
    assert_check_fails(cluster, "client-api", f"{CONFIG}:3", "etcd3:")
    assert_works(cluster, Patroni.working(cluster))


def test_a_single_member_that_advertises_localhost(cluster, release):
    cluster.wipe()
    single = HandMade(replace(cluster.whole_lab, nodes=(cluster.lab.nodes[0], cluster.client)), release)
    single.create_attached()
    single.restart(with_settings(single, advertise_client_urls="https://localhost:2379"))
    patroni = Patroni.working(single)
    until(lambda: attached.status(single.lab)["leader"], "a leader")
    assert not patroni.start(single)

    setting = ("ETCD_ADVERTISE_CLIENT_URLS", "/etc/etcd/etcd.env")
    assert_check_fails(single, "client-endpoint", "https://localhost:2379", *setting)
    single.edit(single.working)
    attached.run_advised(single.lab, "restart")
    assert_works(single, patroni)


def test_a_bare_etcdctl_on_a_member_with_tls(cluster):
    cluster.create_attached()
    node = cluster.lab.nodes[0]
    assert "deadline exceeded" in execute(node, "/usr/local/bin/etcdctl member list 2>&1; :")

    await_rejection(cluster, "127.0.0.1", "does not look like a TLS handshake", "`check")  # etcd's words
    needs = client_needs(cluster)
    assert needs["members"][0]["client_cas"] == [CA_NAME]
    assert "is healthy" in execute(node, f"{needs['etcdctl']} 2>&1")  # etcdctl's words


def test_a_firewall_between_the_application_and_the_members(cluster):
    cluster.create_attached()
    block_client = 'iptables -w -A INPUT -s "$1" -p tcp --dport 2379 -j DROP'
    execute(cluster.lab.nodes[0], block_client, cluster.client.address)
    one_blocked = check_from(cluster)
    assert one_blocked.code == 0, one_blocked
    assert passing_nodes(one_blocked, "2379") == ["n2", "n3"], one_blocked

    for node in cluster.lab.nodes[1:]:
        execute(node, block_client, cluster.client.address)
    all_blocked = check_from(cluster)
    assert all_blocked.code == exit_codes.FAILED, all_blocked
    for command, name in re.findall(r"`([^`]+)` on (n\d)", all_blocked.json()["result"][0]["message"]):
        execute(cluster.lab.node(name), command)
    assert passing_nodes(check_from(cluster), "2379") == ["n1", "n2", "n3"]


def test_a_cause_outside_the_settings_is_shown_in_the_words_of_systemd_and_patroni(cluster):
    cluster.create_attached()
    patroni = Patroni.working(cluster)
    assert not replace(patroni, options=(f"InaccessiblePaths={CONFIG}",)).start(cluster)
    hidden = check_from(cluster)
    assert "client-failing" in hidden.codes, hidden
    assert "application.service" in str(hidden.json()["not_tried"]), hidden  # its sandbox

    without_ipv4 = replace(patroni, options=("RestrictAddressFamilies=AF_UNIX AF_NETLINK AF_INET6",))
    assert not without_ipv4.start(cluster)
    blocked = check_from(cluster)
    assert "client-failing" in blocked.codes, blocked
    assert "Failed to get list of machines from https://" in blocked.out, blocked  # Patroni's words
