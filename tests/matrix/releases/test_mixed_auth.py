"""While members of 3.4 and 3.5 run together, no task sends a request about auth that 3.4 cannot apply."""

import http.client
import json
import ssl
from contextlib import closing

import pytest

from tests import exit_codes
from tests.cluster import attached, declared_clients, drive, invariants

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

OLD = "3.4.23"
NEW = "3.5.37"


@pytest.fixture
def lab(lab_factory, release):
    """A cluster with auth and the client `web`, in which only n3 still runs 3.4."""
    release(NEW)
    lab = lab_factory(nodes=3, version=OLD)
    drive.edit(lab, settings="{client-cert-auth: false}")
    declared_clients.declare(lab, auth=True, web={"kind": "gateway", "prefix": "/app/", "reload": "true"})
    drive.deploy(lab)
    drive.must(lab, "move-leader", "--to", "n3", "-y")  # the leader is upgraded last
    for _ in range(2):
        drive.must(lab, "upgrade", "--to", NEW, "--pause", "-y")
    assert invariants.running_releases(lab) == {"n1": NEW, "n2": NEW, "n3": OLD}
    return lab


def client_file(lab, name):
    return lab.state / f"clients/{lab.name}/web/current/{name}"


def accepting_members(lab, password, user=""):
    """Name the members that let a user, by default that of `web`, log in with this password."""
    context = ssl.create_default_context(cafile=client_file(lab, "ca.crt"))
    context.load_cert_chain(client_file(lab, "client.crt"), client_file(lab, "client.key"))
    name = user or client_file(lab, "username").read_text().strip()
    login = json.dumps({"name": name, "password": password})

    def accepts(node):
        with closing(http.client.HTTPSConnection(node.address, 2379, timeout=20, context=context)) as etcd:
            etcd.request("POST", "/v3/auth/authenticate", login)
            return "token" in json.load(etcd.getresponse())

    return [node.name for node in lab.nodes if accepts(node)]


@pytest.mark.parametrize("in_inventory", [OLD, NEW])
def test_the_old_member_keeps_running_and_gets_the_new_password(lab, in_inventory):
    drive.edit(lab, version=in_inventory)  # an operator may write the new version before the upgrade
    before = attached.processes(lab)
    drive.must(lab, "status")
    drive.must(lab, "check")
    assert drive.run(lab, "etcdctl", "-c", "auth status").code == exit_codes.REFUSED
    drive.must(lab, "rotate-certs", "--passwords", "-y")
    assert accepting_members(lab, client_file(lab, "password").read_text().strip()) == ["n1", "n2", "n3"]
    assert accepting_members(lab, password="") == []
    assert attached.processes(lab) == before

    drive.stop_members(lab.node("n3"))
    error = drive.ends(lab, exit_codes.REFUSED, "rotate-certs", "--passwords", "-y").json()["error"]
    assert all(value in error for value in ("n3", "3.4")), error
    unanswered = drive.run(lab, "etcdctl", "-c", "get k --command-timeout=1s", "--node", "n3")
    assert "--node n1" in unanswered.err


def test_etcdctl_sets_a_password_only_through_the_old_member(lab):
    add = ("etcdctl", "-c", "user add alice:typed-by-hand")
    refused = drive.run(lab, *add, "--node", "n1")
    assert accepting_members(lab, password="", user="alice") == []
    assert refused.code == exit_codes.REFUSED, refused

    newer = f"--endpoints https://{lab.node('n1').address}:2379"
    by_endpoint = drive.run(lab, "etcdctl", "-c", f"user add alice:typed-by-hand {newer}", "--node", "n3")
    assert by_endpoint.code == exit_codes.REFUSED, by_endpoint

    drive.must(lab, *add, "--node", "n3")
    assert drive.run(lab, "etcdctl", "-c", "user passwd alice", "--node", "n2").code == exit_codes.REFUSED
    assert accepting_members(lab, "typed-by-hand", user="alice") == ["n1", "n2", "n3"]
    drive.must(lab, "etcdctl", "-c", "user add bob --no-password", "--node", "n1")
