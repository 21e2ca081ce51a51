"""Only `deploy` applies an edit of `clients`. Other tasks serve the clients as they were deployed.

The site has the clients `pg` on db1 and `billing` on app1, and in some tests `billing` on app2 too.
"""

from datetime import timedelta

import pytest
from cryptography import x509

from etcdctl_remote.pki.clients.issued import read_register
from tests import exit_codes
from tests.simulation.accounts import accounts_in
from tests.simulation.parts.site import ClientHost
from tests.simulation.passing_time import deployed_calendar
from tests.simulation.terminal import Answer

pytestmark = pytest.mark.slow

SILENCE = Answer(0, "", "")
RENEWED = ("ca.crt", "client.crt", "client.key", "username", "password", "patroni.yml")
EDITS = {
    "hosts: [db1],": "hosts: [db1, db2], group: postgres, to: /etc/patroni/etcd, prefix: /other/,",
    "prefix: /billing/,": "kind: gateway, access: read, prefix: /b/,",
    "clients:\n": "clients:\n  reader: {prefix: /a/, hosts: [app2]}\n",
}


@pytest.fixture
def site(tmp_path, monkeypatch):
    site = deployed_calendar(tmp_path, monkeypatch)
    site.terminal.world.site.clients |= {"db2": ClientHost(), "app2": ClientHost()}
    return site


def certificate(site, host):
    return x509.load_pem_x509_certificate(
        site.terminal.world.site.clients[host].files("loaded")["client.crt"].data
    )


def is_renewed(site, host):
    return certificate(site, host).not_valid_after_utc - site.now > timedelta(days=300)


def as_deployed(site):
    """Describe the clients without what a renewal changes."""
    world = site.terminal.world
    files = {
        (host, name): (file.path.rsplit("/", 2)[0], file.mode, file.group, name in RENEWED or file.data)
        for host, client in world.site.clients.items()
        for name, file in client.files("current").items()
    }
    accounts = accounts_in(world.acknowledged)
    users = {user.partition("@")[0] for user in accounts.users}
    issued = {(entry.name, entry.kind) for entry in read_register(site.terminal.folder / "certs/demo")}
    return files, users, accounts.roles, issued


@pytest.mark.parametrize(
    "line", ["maintain -y", "rotate-certs", "rotate-certs --ca", "rotate-certs --passwords"]
)
def test_no_other_task_applies_an_edit(site, line):
    before = as_deployed(site)
    sets = [site.terminal.world.site.clients["db1"].links["loaded"]]
    for old, new in EDITS.items():
        site.terminal.edit(old, new)
    site.wait(days=300)
    answer = site.terminal.must(line)
    assert as_deployed(site) == before
    assert site.terminal.world.site.clients["db1"].links["loaded"] not in sets
    assert answer == SILENCE or line != "maintain -y"

    site.terminal.must("deploy")
    assert all(client.files("current") for client in site.terminal.world.site.clients.values())


def test_cron_keeps_the_key_type_the_endpoints_and_the_targets_of_prometheus(site):
    site.terminal.edit("clients:\n", "clients:\n  scraper: {kind: prometheus, hosts: [app2]}\n")
    site.terminal.must("deploy")
    before = as_deployed(site)
    site.terminal.edit("nodes:", "pki: {key: ecdsa-p384}\nports: {client: 2479, metrics: 9379}\nnodes:")
    site.wait(days=300)
    site.cron()
    assert as_deployed(site) == before
    assert is_renewed(site, "app2")
    assert certificate(site, "app2").public_key().curve.name == "secp256r1"


def test_only_deploy_replaces_a_lost_key_because_nothing_else_shows_its_group(site):
    site.terminal.edit("hosts: [db1]", "hosts: [db1], group: postgres")
    site.terminal.must("deploy")
    host = site.terminal.world.site.clients["db1"]
    del host.files("current")["client.key"]
    site.terminal.must("rotate-certs --force")
    assert "client.key" not in host.files("current")
    assert "`deploy" in site.cron().out

    site.terminal.must("deploy")
    assert host.files("current")["client.key"].group == "postgres"


def test_another_reload_holds_only_its_client_back_and_is_named_once_that_is_due(site):
    site.terminal.edit("systemctl reload patroni", "reboot")
    assert site.cron() == SILENCE
    for flag in ("--passwords", "--ca"):
        assert site.terminal.run(f"rotate-certs {flag}").code == exit_codes.REFUSED

    site.wait(days=300)
    answer = site.cron()
    assert answer.code == exit_codes.FAILED
    assert "is not the deployed one" in answer.out
    assert (is_renewed(site, "db1"), is_renewed(site, "app1")) == (False, True)
    assert [entry.name for entry in read_register(site.terminal.folder / "certs/demo")].count("pg") == 1
    assert not [step for _, step in site.terminal.world.done if "reboot" in step]


def test_a_deployed_host_that_the_inventory_lacks_is_named_while_it_may_be_due(site):
    site.terminal.edit("hosts: [db1]", "hosts: [db1, db2]")
    site.terminal.must("deploy")
    site.terminal.edit("hosts: [db1, db2]", "hosts: [db1]")
    assert site.cron() == SILENCE
    assert site.terminal.run("rotate-certs --passwords").code == exit_codes.REFUSED
    assert site.terminal.run("rotate-certs --ca -n -o json").json()["allow"] == ["locks-out"]

    site.wait(days=300)
    for _ in range(2):
        answer = site.cron()
        assert answer.code == exit_codes.FAILED
        assert f"{certificate(site, 'db2').not_valid_after_utc:%Y-%m-%d}" in answer.out
        assert (is_renewed(site, "db1"), is_renewed(site, "db2")) == (True, False)

    site.terminal.edit("hosts: [db1]", "hosts: [db1, db2]")
    site.cron()
    assert is_renewed(site, "db2")
    assert site.cron() == SILENCE
