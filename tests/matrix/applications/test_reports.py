"""Reports of users whose etcd was healthy. Each test follows the advice, until the application works.

`cluster` has three members that are installed by hand and then attached, and a fourth host, `cluster.client`, for the
applications. An application's `start` returns whether it works. `check_from` runs `check --from` with that host, and
`plant` leaves a program running on it.
"""

import re
from dataclasses import replace

import pytest
import yaml

from etcdctl_remote.features.lab.hosts import execute
from tests import exit_codes
from tests.cluster import adopting, attached, drive
from tests.lab.fixture_types import NEWEST
from tests.matrix.applications.real_programs import (
    CONFIG,
    ApiServer,
    Patroni,
    check_from,
    client_certificate,
    program_log,
)
from tests.matrix.mistakes import oracle
from tests.matrix.mistakes.hand_made import HandMade, plant
from tests.matrix.mistakes.setups import CA, CA_NAME, key_of
from tests.waiting import until

pytestmark = pytest.mark.cluster

# Runs its arguments twice a second, so that etcd keeps logging the rejection.
REPEAT = 'while sleep 0.5; do "$@"; done'
CURL = (
    "curl",
    "-sS",
    "-m",
    "5",
    "--cacert",
    CA,
    "--cert",
    oracle.CERTIFICATE,
    "--key",
    key_of(oracle.CERTIFICATE),
)
ROOT = "root:password-of-root"


def with_settings(cluster, **settings):
    """Return each member's working set-up, with these settings of etcd changed."""
    changes = {name.replace("_", "-"): value for name, value in settings.items()}
    return {name: setup.with_settings(changes) for name, setup in cluster.working.items()}


def attach_working(cluster, version=NEWEST, style="variables", **settings):
    """Install a working cluster with these settings, and attach it. `style` says how etcd gets its settings."""
    cluster.create_working(version, style, with_settings(cluster, **settings))
    adopting.attach(cluster.lab)


def await_warning(cluster, *words):
    """Wait until `status` warns in these words. The cluster stays healthy."""
    advice = []

    def is_warned():
        status = attached.status(cluster.lab)
        assert status["state"] == "healthy"
        advice[:] = status["advice"]
        return any(all(word in line for word in words) for line in advice)

    until(is_warned, lambda: advice, pause=1.0)
    return advice


def assert_check_fails(cluster, *words):
    done = check_from(cluster)
    print(done)
    assert done.code == exit_codes.FAILED, done
    assert all(word in " ".join(done.out.split()) for word in words), done


def assert_works(cluster, application):
    assert application.start(cluster), program_log(cluster)
    done = check_from(cluster)
    print(done)
    assert done.code == 0, done
    assert f"the settings of {application.title}" in done.out, done


def run_advised(cluster, text, form=r"`(?P<line>[^`]+)` on (?P<host>n\d)"):
    """Type the commands that a text has for its hosts."""
    commands = list(re.finditer(form, " ".join(text.split())))
    assert commands, text
    return [
        execute(cluster.whole_lab.node(command["host"]), f"{command['line']} 2>&1") for command in commands
    ]


def test_an_api_server_without_certificates(cluster):
    attach_working(cluster)
    working = ApiServer.working(cluster)
    assert not working.with_settings(certfile=None, keyfile=None).start(cluster)

    address = cluster.client.address
    await_warning(
        cluster, f"the client at {address}", "didn't provide a certificate", f"check --from {address}"
    )
    assert "didn't provide a certificate" in drive.run(cluster.lab, "diagnose").out
    assert_check_fails(cluster, "kube-apiserver has no certificate", "--etcd-certfile", CA_NAME)
    assert_works(cluster, working)


def test_a_client_that_shares_no_tls_version_with_etcd(cluster):
    attach_working(cluster, tls_min_version="TLS1.3")
    url = f"{oracle.advertised_url(cluster, 'n1')}/version"
    for _ in range(3):  # etcd rejects some of our own probes, which must cause no warning
        assert "version 1.3," in attached.run(cluster.lab, "check").out
        assert check_from(cluster).code == 0
    assert attached.status(cluster.lab)["advice"] == [], "our own probes were counted"

    plant(cluster.client, "sh", "-c", REPEAT, "sh", *CURL, "--tls-max", "1.2", url)
    await_warning(cluster, cluster.client.address, "unsupported versions", "share no TLS version")
    assert "etcdserver" in execute(cluster.client, '"$@"', *CURL, "--tlsv1.3", url)


def test_a_client_without_a_login_after_auth_was_turned_on(cluster):
    attach_working(cluster)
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
        assert "a user: for gRPC the certificate's CN" in attached.run(cluster.lab, "check").out
        assert not patroni.start(cluster)
        assert_check_fails(cluster, "auth is on", "common name", "without a CN")
        assert not nameless.start(cluster)
        assert_check_fails(cluster, "Patroni has no login", "etcd3.username")
        assert not nameless.with_settings(username="pg", password=password).start(cluster)
        assert_check_fails(cluster, "its username is no user of etcd")
        assert_works(cluster, nameless.with_settings(username=user, password=password))
        assert password not in str(check_from(cluster))

        # The API server uses gRPC, where the certificate's common name is the user.
        assert not ApiServer.working(cluster).start(cluster)
        assert_check_fails(cluster, 'common name "application" is no user of etcd')
        write = oracle.etcdctl_words(oracle.advertised_url(cluster, "n1"), seconds=2)
        plant(cluster.client, "sh", "-c", REPEAT, "sh", *write, "put", "a", "b")
        await_warning(cluster, 'the user "application"', "permission denied")


def test_a_gateway_that_is_off_because_etcd_3_4_reads_a_file(cluster):
    attach_working(cluster, version="3.4.23", style="file")
    request = (*CURL, "-d", '{"key": "YQ=="}', f"{oracle.advertised_url(cluster, 'n1')}/v3/kv/range")
    assert "404" in execute(cluster.client, '"$@"', *request)

    done = attached.run(cluster.lab, "check")
    fix = "set enable-grpc-gateway in /etc/etcd/etcd.yaml to true"
    # One warning for each member.
    assert len(list(drive.lines_with(done.out, "warn", "gateway is off", "APISIX", fix))) == 3
    assert not Patroni.working(cluster).start(cluster)
    assert_check_fails(cluster, "JSON gateway API, which is off", "enable-grpc-gateway")

    cluster.edit(with_settings(cluster, enable_grpc_gateway=True))
    attached.run_advised(cluster.lab, "restart")
    assert "revision" in execute(cluster.client, '"$@"', *request)
    assert "0 warned" in attached.run(cluster.lab, "check").out
    assert_works(cluster, Patroni.working(cluster))


def test_patroni_with_the_section_for_v2(cluster):
    attach_working(cluster)
    assert not replace(Patroni.working(cluster), section="etcd").start(cluster)
    assert_check_fails(
        cluster,
        "uses etcd's v2 API",
        f"etcd: ({CONFIG}:3)",
        "rename that section to etcd3: and restart Patroni",
    )
    assert_works(cluster, Patroni.working(cluster))


def test_a_single_member_that_advertises_localhost(cluster, release):
    cluster.wipe()
    single = HandMade(replace(cluster.whole_lab, nodes=(cluster.lab.nodes[0], cluster.client)), release)
    attach_working(single)
    single.restart(with_settings(single, advertise_client_urls="https://localhost:2379"))
    patroni = Patroni.working(single)
    until(lambda: attached.status(single.lab)["leader"], "a leader")
    assert not patroni.start(single)

    assert_check_fails(
        single,
        "n1 advertises https://localhost:2379",
        "correct ETCD_ADVERTISE_CLIENT_URLS in /etc/etcd/etcd.env",
    )
    single.edit(single.working)
    attached.run_advised(single.lab, "restart")
    assert_works(single, patroni)


def test_a_bare_etcdctl_on_a_member_with_tls(cluster):
    attach_working(cluster)
    node = cluster.lab.nodes[0]
    assert "deadline exceeded" in execute(node, "/usr/local/bin/etcdctl member list 2>&1; :")

    await_warning(
        cluster, "127.0.0.1 (on n1)", "does not look like a TLS handshake", "says what a client needs"
    )
    output = attached.run(cluster.lab, "check").out
    assert f'one from "{CA_NAME}" (in {CA})' in output
    (answer,) = run_advised(cluster, output, form=r"on (?P<host>n\d), run `(?P<line>[^`]+)`")
    assert "is healthy" in answer


def test_a_firewall_between_the_application_and_the_members(cluster):
    attach_working(cluster)
    block_client = 'iptables -w -A INPUT -s "$1" -p tcp --dport 2379 -j DROP'
    execute(cluster.lab.nodes[0], block_client, cluster.client.address)
    one_blocked = check_from(cluster)
    assert one_blocked.code == 0, one_blocked
    assert "reaches n2 and n3 on port 2379" in one_blocked.out, one_blocked

    for node in cluster.lab.nodes[1:]:
        execute(node, block_client, cluster.client.address)
    all_blocked = check_from(cluster, "-o", "json")
    assert all_blocked.code == exit_codes.FAILED, all_blocked
    run_advised(cluster, all_blocked.json()["result"][0]["message"])
    assert "reaches n1, n2 and n3 on port 2379" in check_from(cluster).out


def test_a_cause_outside_the_settings_is_shown_in_the_words_of_systemd_and_patroni(cluster):
    attach_working(cluster)
    patroni = Patroni.working(cluster)
    assert not replace(patroni, options=(f"InaccessiblePaths={CONFIG}",)).start(cluster)
    hidden = check_from(cluster).out
    assert "application.service has failed" in hidden, hidden
    assert "the sandbox of" in hidden, hidden

    without_ipv4 = replace(patroni, options=("RestrictAddressFamilies=AF_UNIX AF_NETLINK AF_INET6",))
    assert not without_ipv4.start(cluster)
    blocked = check_from(cluster).out
    assert re.search(r'Patroni logged .* ago: ".*Failed to get list of machines from https://', blocked), (
        blocked
    )
