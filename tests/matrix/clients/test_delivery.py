"""Clients get their files one host at a time. A host that fails or is unreachable does not block the others.

`clients.declare` writes the inventory's `auth` and `clients`, and `clients.ask` runs etcdctl with the files that a client
was given. Messages name a client on a host as CLIENT@HOST.
"""

import pytest

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.observed.certificates.report_model import Validity
from tests import exit_codes
from tests.cluster import declared_clients as clients
from tests.cluster import drive
from tests.cluster.killing import KILLED, PROGRAM_KILLED_AT

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

RECORD_RELOAD = "echo x >>/run/etcd-reloads"
"""A client's `reload` command that leaves one x for each call."""


def reload_counts(*nodes):
    return [execute(node, "cat /run/etcd-reloads 2>/dev/null; :").count("x") for node in nodes]


def verdicts_on_disk(lab):
    """Return what `certs` says of each client's files, such as {"web disk@a": "ok"}."""
    rows = drive.run(lab, "certs", "-o", "json").json()["certificates"]
    # A client's files have the place `disk@HOST`.
    return {f"{row['node']} {row['place']}": row["verdict"] for row in rows if "@" in row["place"]}


def test_a_failed_reload_stops_only_that_client_and_is_repeated_by_the_next_run(lab3):
    n1, n2, n3 = lab3.nodes
    drive.list_only_nodes(lab3, "n1")
    # `web` is on two hosts, and its reload fails where /run/etcd-broken exists. `local` is on this computer.
    hosts = {"a": n2.address, "b": n3.address}
    clients.declare(
        lab3,
        web={"hosts": hosts, "reload": f"{RECORD_RELOAD}; test ! -e /run/etcd-broken"},
        local={"reload": "cp clients/*/local/current/client.crt copied.crt"},
        typo={"hosts": ["n1"], "group": "no-such-group"},
    )
    deployed = drive.run(lab3, "deploy", "--confirm", lab3.name)
    drive.assert_line(deployed, "typo@n1", "no-such-group")
    assert reload_counts(n2, n3) == [0, 0]  # a client's first files need no reload

    execute(n1, "groupadd no-such-group")
    drive.deploy(lab3)
    execute(n2, "touch /run/etcd-broken")
    rotation = drive.run(lab3, "rotate-certs", "--force", "-y")
    # The reload failed on host a, so host b was not reloaded.
    assert rotation.code == exit_codes.FAILED, rotation
    assert reload_counts(n2, n3) == [1, 0], rotation
    drive.assert_line(rotation, "web@a", "clients.web.reload")
    assert (lab3.state / "copied.crt").read_text().startswith("-----BEGIN CERTIFICATE")
    assert verdicts_on_disk(lab3) == {
        "web disk@a": "not loaded",
        "web disk@b": Validity.DIFFERS_FROM_LAPTOP,
        "local disk@laptop": "ok",
        "typo disk@n1": "ok",
    }

    # The next run repeats the reload on host a, and goes on to host b.
    execute(n2, "rm /run/etcd-broken")
    drive.must(lab3, "rotate-certs", "--if-needed", "-y")
    assert reload_counts(n2, n3) == [2, 1]
    assert set(verdicts_on_disk(lab3).values()) == {"ok"}
    assert drive.must(lab3, "rotate-certs", "--if-needed", "-y").out == ""


def test_a_new_ca_waits_for_a_host_that_is_away(lab_factory):
    lab = lab_factory(nodes=4)
    n1 = lab.node("n1")
    away = lab.node("n4")
    drive.shorten_connect_timeout(lab)
    drive.list_only_nodes(lab, "n1", "n2", "n3")
    clients.declare(lab, app={"hosts": [{"name": "db", "ip": away.address}, "n1"], "reload": RECORD_RELOAD})
    drive.deploy(lab)
    old_issuer = drive.served_certificate(n1, port=2379).issuer

    execute(away, "systemctl stop ssh")
    done = drive.ends(lab, exit_codes.FAILED, "rotate-certs", "--ca", "-y")
    assert list(done.hosts) == ["app@db"]
    assert drive.served_certificate(n1, port=2379).issuer == old_issuer, done
    assert reload_counts(n1) == [1]
    assert clients.ask(lab, n1, "app", "put", "a", "1") == "OK"

    execute(away, "systemctl start ssh")
    drive.must(lab, "rotate-certs", "--ca", "-y")
    assert drive.served_certificate(n1, port=2379).issuer != old_issuer
    assert clients.read(lab, away, "app", "ca.crt").count("BEGIN") == 1  # the old CA is gone
    assert clients.ask(lab, n1, "app", "put", "a", "2") == "OK"
    drive.assert_converged(lab)


def kill_until_done(lab, *words):
    """Kill each run after its first step, until one has nothing left to do. Return how many were killed."""
    for killed in range(20):
        kill_point = ("any", "0", "after")  # after step 0, on whichever host
        done = drive.run(lab, *kill_point, *words, program=PROGRAM_KILLED_AT)
        if done.code != KILLED:
            assert done.code == 0, done
            return killed
    raise AssertionError("the runs make no progress")


def test_a_run_killed_after_any_step_of_the_clients_is_finished_by_the_next(lab3):
    n1, n2, _ = lab3.nodes
    drive.list_only_nodes(lab3, "n1")
    words = ("deploy", "--confirm", lab3.name)
    clients.declare(lab3, auth=True)
    drive.must(lab3, *words)
    app = {"hosts": {"a": n2.address, "b": n1.address}, "prefix": "/app/", "reload": RECORD_RELOAD}
    clients.declare(lab3, auth=True, app=app)
    assert kill_until_done(lab3, *words) >= 4  # at least one kill for each step
    # Kill the run after the first step on the client's host a.
    kill_point = ("a", "0", "after")
    assert (
        drive.run(lab3, *kill_point, "rotate-certs", "--force", "-y", program=PROGRAM_KILLED_AT).code
        == KILLED
    )
    assert kill_until_done(lab3, "rotate-certs", "-y") >= 2
    assert reload_counts(n1, n2) == [1, 1]
    assert set(verdicts_on_disk(lab3).values()) == {"ok"}
    assert clients.ask(lab3, n1, "app", "put", "/app/a", "1") == "OK"
    drive.assert_converged(lab3)
