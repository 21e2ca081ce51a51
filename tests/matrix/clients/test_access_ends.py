"""Access ends when the operator says so. A real etcdctl tries it, with the files that the client was given."""

import pytest

from etcdctl_remote.features.lab.hosts import execute
from tests.cluster import declared_clients as clients
from tests.cluster import drive
from tests.cluster.folders import assert_refused, run_with_confirm

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

APP = {"hosts": ["n1"], "reload": "true"}


def can_write(lab, key="/app/a"):
    return clients.ask(lab, lab.nodes[0], "app", "--command-timeout=3s", "put", key, "1") == "OK"


def test_only_deploy_lets_a_revoked_client_in_again(lab_factory):
    lab = lab_factory(nodes=1)
    clients.declare(lab, app=APP)
    drive.deploy(lab)
    assert "deploy" in run_with_confirm(lab, "certs.revoke", "--name", "app").commands

    cron = drive.must(lab, "rotate-certs", "--if-needed", "-y")
    assert cron.out + cron.err == ""
    assert_refused(lab, "lets-in", "deploy", "--confirm", lab.name)
    assert not can_write(lab)

    run_with_confirm(lab, "deploy", "--allow", "lets-in")
    assert can_write(lab)


def test_a_prefix_is_refused_until_the_inventory_says_whether_auth_is_on(lab_factory):
    lab = lab_factory(nodes=1)
    limited = {**APP, "prefix": "/app/"}

    def assert_limit_is_refused():
        clients.declare(lab, app=limited)
        assert_refused(lab, "limits-need-auth", "deploy", "-y")

    assert_limit_is_refused()  # the cluster is new
    clients.declare(lab, auth=False, app=limited)
    drive.deploy(lab)
    assert can_write(lab, "/other")
    assert_limit_is_refused()
    assert "limits-need-auth" in drive.document(lab, "status")["advice_codes"]

    clients.declare(lab, auth=True, app=limited)
    run_with_confirm(lab, "deploy")
    assert can_write(lab)
    assert not can_write(lab, "/other")


def test_a_deleted_client_loses_its_access_without_auth(lab_factory):
    lab = lab_factory(nodes=1)
    clients.declare(lab, app=APP)
    drive.deploy(lab)
    clients.declare(lab)
    assert_refused(lab, "locks-out", "deploy", "--confirm", lab.name)
    assert can_write(lab)

    run_with_confirm(lab, "deploy", "--allow", "locks-out")
    assert not can_write(lab)
    drive.assert_converged(lab)


def test_only_deploy_applies_an_edit_and_what_it_takes_away_is_gone(lab3):
    n1, n2, n3 = lab3.nodes
    app = {"kind": "gateway", "prefix": "/app/", "reload": "true"}

    def writes(node, client):
        return clients.ask(lab3, node, client, "--command-timeout=3s", "put", "/app/a", "1") == "OK"

    def declare(hosts, **others):
        clients.declare(lab3, auth=True, app={**app, "hosts": hosts}, **others)

    job = {"prefix": "/app/", "hosts": ["n3"], "group": "adm"}
    declare(["n1", "n2"], job=job)
    drive.deploy(lab3)

    declare(["n1", "n2", "n3"], job={**job, "group": "no-such-group"}, reader={**job, "access": "read"})
    drive.must(lab3, "rotate-certs", "--force", "-y")
    drive.must(lab3, "rotate-certs", "--passwords", "-y")
    assert execute(n3, f"ls /etc/etcd-clients/{lab3.name}").split() == ["job"]
    assert execute(n3, f"stat -c %G {clients.directory(lab3, 'job')}/client.key").strip() == "adm"
    assert (writes(n1, "app"), writes(n2, "app"), writes(n3, "job")) == (True, True, True)

    declare(["n1"], job=job)
    drive.must(lab3, "deploy", "-y")
    assert (writes(n1, "app"), writes(n2, "app")) == (True, False)
    assert [user for user in clients.users(n1) if user.startswith("app")] == ["app@3"]

    declare(["n1"], task=job)
    assert_refused(lab3, "locks-out", "deploy", "--confirm", lab3.name)
    run_with_confirm(lab3, "deploy", "--allow", "locks-out")
    assert (writes(n3, "job"), writes(n3, "task")) == (False, True)
    assert "keys-still-work" not in drive.document(lab3, "status")["advice_codes"]
    drive.assert_converged(lab3)
