"""What an edit takes away is gone: a client's host, or its former name.

The site has the clients `pg` on db1 and db2, and `billing`, which has no `reload`, on app1 and app2.
"""

import pytest
from cryptography import x509

from etcdctl_remote.errors import Failed
from etcdctl_remote.features.clients.steps import Reload
from etcdctl_remote.features.deploy import departures
from etcdctl_remote.pki import crl
from etcdctl_remote.values.secret import Login, Secret
from tests import exit_codes
from tests.simulation.accounts import accounts_in
from tests.simulation.endings import allow_rebuilds, deployed_site, take_simulated_backups
from tests.simulation.machine import PKI
from tests.simulation.parts.site import ClientHost
from tests.simulation.two_folders import two_folders
from tests.unit.features.converge.commits import check_out, share

pytestmark = pytest.mark.slow


@pytest.fixture
def terminal(tmp_path, monkeypatch):
    terminal = deployed_site(tmp_path, monkeypatch)

    def add_hosts():
        terminal.world.site.clients |= {name: ClientHost() for name in ("db2", "db3", "app2")}
        terminal.edit("[db1]", "[db1, db2]")
        terminal.edit("[app1]", "[app1, app2]")
        terminal.must("deploy")

    terminal.prepare_once("two hosts a client", add_hosts)
    return terminal


def working_secrets(terminal, host):
    """Name the secrets that the application on a host has loaded, and that some member accepts."""
    files = terminal.world.site.clients[host].files("loaded")
    serial = f"{x509.load_pem_x509_certificate(files['client.crt'].data).serial_number:x}"
    lists = (member.visible_paths().get(f"{PKI}/current/ca.crl") for member in terminal.world.members())
    working = set()
    if not all(listed and serial in crl.parse_serials(listed.content) for listed in lists):
        working.add("certificate")
    if "password" in files:
        login = Login(files["username"].data.decode(), Secret(files["password"].data))
        if accounts_in(terminal.world.acknowledged).accepts(login):
            working.add("password")
    return working


BOTH = {"certificate", "password"}


def assert_only_db1_has_access(terminal):
    assert (working_secrets(terminal, "db1"), working_secrets(terminal, "db2")) == (BOTH, set())
    assert "keys-still-work" not in terminal.must("status -o json").json()["advice_codes"]
    terminal.must("plan")


def test_a_deleted_host_loses_its_access_and_an_old_inventory_does_not_give_it_back(terminal):
    terminal.edit("[db1, db2]", "[db1]")
    assert terminal.run("plan").code == exit_codes.CHANGES
    assert terminal.run_as_script("deploy -y").code == 0, terminal.transcript[-1]
    assert_only_db1_has_access(terminal)

    terminal.edit("[db1]", "[db1, db2]")
    terminal.must("rotate-certs --force")
    assert working_secrets(terminal, "db2") == set()


def test_a_killed_run_locks_out_no_listed_host_and_the_next_one_ends_the_access(terminal):
    terminal.edit("[db1, db2]", "[db1]")
    moments = terminal.kill_points("deploy")
    first_restart = next(
        number for number, moment in enumerate(moments) if " n" in moment.title and "restart" in moment.title
    )
    for moment in moments[: first_restart + 1]:
        terminal.return_to(moment)
        assert working_secrets(terminal, "db1") == BOTH, moment
        terminal.must("deploy")
        assert (working_secrets(terminal, "db1"), working_secrets(terminal, "db2")) == (BOTH, set()), moment


def test_the_old_secrets_stay_and_are_named_until_every_host_has_reloaded(terminal, monkeypatch):
    def fail(step, host, progress):
        raise Failed(f"{step.host}: the reload has failed")

    terminal.edit("[db1, db2]", "[db1]")
    with monkeypatch.context() as patch:
        patch.setattr(Reload, "run", fail)
        assert terminal.run_as_script("deploy -y").code == exit_codes.FAILED
    assert working_secrets(terminal, "db1") == BOTH
    assert "keys-still-work" in terminal.must("status -o json").json()["advice_codes"]

    assert terminal.run_as_script("deploy -y").code == 0, terminal.transcript[-1]
    assert_only_db1_has_access(terminal)


@pytest.mark.parametrize(
    ("old", "new", "kept", "deleted"),
    [("[app1, app2]", "[app1]", "app1", "app2"), ("[db1, db2]", "[db3]", "db3", "db1")],
    ids=["no reload", "no host stays"],
)
def test_it_is_a_danger_if_the_application_cannot_follow(terminal, old, new, kept, deleted):
    terminal.edit(old, new)
    refused = terminal.run_as_script("deploy --confirm demo -o json")
    assert (refused.code, refused.json()["error_code"]) == (exit_codes.REFUSED, "locks-out")
    before = working_secrets(terminal, deleted)

    assert terminal.run_as_script("deploy --confirm demo --allow locks-out").code == 0, terminal.transcript[
        -1
    ]
    assert (working_secrets(terminal, kept), working_secrets(terminal, deleted)) == (before, set())
    terminal.must("plan")


@pytest.mark.parametrize("hosts", ["{db1: 10.0.1.1, db2: 10.0.1.2}", "[db1, db3]"])
def test_another_address_or_name_of_a_host_is_no_deletion(terminal, hosts):
    terminal.world.site.clients["db3"] = terminal.world.site.clients["db2"]
    steps = list(terminal.world.done)
    terminal.edit("[db1, db2]", hosts)
    terminal.must("deploy")
    assert terminal.world.done == steps

    terminal.must("rotate-certs --passwords")
    assert working_secrets(terminal, "db2") == BOTH


def test_a_new_checkout_applies_a_deletion_and_a_new_reload_without_a_danger(terminal):
    share(terminal)
    for old, new in (("[db1, db2]", "[db3, db1]"), ("systemctl reload", "systemctl restart")):
        check_out(terminal)
        terminal.edit(old, new)
        assert terminal.run_as_script("deploy -y").code == 0, terminal.transcript[-1]
    terminal.must("rotate-certs --passwords")
    assert_only_db1_has_access(terminal)


def test_an_old_copy_that_lacks_a_host_is_a_danger(terminal):
    share(terminal)
    check_out(terminal)
    terminal.edit("[db1, db2]", "[db1]")
    terminal.edit("[app1, app2]", "[app1]")
    assert "reverts-access" in terminal.run_as_script("deploy -n -o json").json()["allow"]


def test_the_deploy_that_renames_a_client_revokes_its_former_certificate(terminal):
    terminal.world.site.clients["app3"] = ClientHost()
    terminal.edit(
        "billing: {prefix: /billing/, hosts: [app1, app2]}", "invoices: {prefix: /billing/, hosts: [app3]}"
    )
    assert terminal.run_as_script("deploy --confirm demo --allow locks-out").code == 0
    assert (working_secrets(terminal, "app1"), working_secrets(terminal, "app3")) == (set(), {"certificate"})
    assert "keys-still-work" not in terminal.must("status -o json").json()["advice_codes"]


def test_a_host_that_a_restore_has_served_is_no_new_name_of_a_deleted_one(tmp_path, monkeypatch):
    site = two_folders(tmp_path, monkeypatch, releases=False)
    allow_rebuilds(site.world)
    take_simulated_backups(site.terminal, tmp_path, monkeypatch)("saved")
    site.deploy({"clients": {"billing": {"hosts": {"app1": None, "app2": {}}}}}, "restore --from saved")
    site.as_lead("deploy")
    assert [working_secrets(site.terminal, host) for host in ("app1", "app2")] == [set(), {"certificate"}]


def test_a_deploy_that_cannot_revoke_a_deleted_host_s_certificate_fails(terminal, monkeypatch):
    monkeypatch.setattr(departures, "_why_not_revocable", lambda *_: "the CA's key is not on this computer")
    terminal.edit("[db1, db2]", "[db1]")
    assert terminal.run_as_script("deploy -y").code == exit_codes.FAILED
    assert working_secrets(terminal, "db2") == {"certificate"}
    assert "keys-still-work" in terminal.must("status -o json").json()["advice_codes"]
