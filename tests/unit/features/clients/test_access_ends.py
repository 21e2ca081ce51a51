"""Access ends when the operator says so, and no task gives it back unasked.

The site has the clients `pg` on db1 and `billing` on app1.
"""

from dataclasses import replace

import pyrage
import pytest
from cryptography import x509

from etcdctl_remote.desired.host import build_host_spec
from etcdctl_remote.desired.inventory import reader
from etcdctl_remote.engine import confirmation
from etcdctl_remote.errors import Refused
from etcdctl_remote.observed.member.member_state import Served
from etcdctl_remote.pki.store import KEPT, Store
from etcdctl_remote.plan.steps.node import RestartEtcd
from tests import exit_codes
from tests.simulation import observation
from tests.simulation.endings import deployed_site

pytestmark = pytest.mark.slow

CURRENT = "/etc/etcd/pki/current"  # a link to the files in use, named by their hash


@pytest.fixture
def terminal(tmp_path, monkeypatch):
    return deployed_site(tmp_path, monkeypatch, with_auth=False)


def advice(terminal):
    status = terminal.must("status -o json").json()
    return dict(zip(status["advice_codes"], status["advice"], strict=True))


def revoke_new_certificate(terminal, name):
    terminal.must(f"certs.issue --name {name}")
    return terminal.run_as_script(f"certs.revoke --name {name} -y")


def refuse_restarts(session, state, plan, *, dry_run):
    if any(isinstance(step, RestartEtcd) for step in plan.steps):
        raise Refused("n1 could not reconnect to n2; nothing was changed", "open the peer port")


def test_a_revocation_that_cannot_restart_installs_its_list_and_fails(terminal, monkeypatch):
    assert revoke_new_certificate(terminal, "first").code == 0
    machines = terminal.world.members()
    first_lists = {machine.paths[CURRENT].target for machine in machines}

    with monkeypatch.context() as patch:
        patch.setattr(confirmation, "refuse_unreachable_peers", refuse_restarts)
        failed = revoke_new_certificate(terminal, "second")
    assert failed.code == exit_codes.FAILED
    assert "open connections still work: n1 could not reconnect to n2" in failed.err
    assert first_lists.isdisjoint(machine.paths[CURRENT].target for machine in machines)
    assert advice(terminal)["revocation-unfinished"].startswith("n1, n2, n3: not restarted")

    terminal.must("deploy")
    assert "revocation-unfinished" not in advice(terminal)


def start_with_digest_of_0_7(terminal, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr(build_host_spec, "revocation_suffix", lambda pki: "")
        terminal.must("deploy")


def fail_a_revocation(terminal, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr(confirmation, "refuse_unreachable_peers", refuse_restarts)
        assert revoke_new_certificate(terminal, "second").code == exit_codes.FAILED


@pytest.mark.parametrize("past", [start_with_digest_of_0_7, fail_a_revocation])
def test_members_that_owe_a_restart_for_a_list_still_get_the_next_one(terminal, monkeypatch, past):
    assert revoke_new_certificate(terminal, "first").code == 0
    past(terminal, monkeypatch)
    machines = terminal.world.members()
    former_lists = {machine.paths[CURRENT].target for machine in machines}

    monkeypatch.setattr(confirmation, "refuse_unreachable_peers", refuse_restarts)
    failed = revoke_new_certificate(terminal, "leaked")
    assert failed.code == exit_codes.FAILED, failed
    assert former_lists.isdisjoint(machine.paths[CURRENT].target for machine in machines)


def test_a_closed_peer_port_keeps_the_list_from_no_member(terminal, monkeypatch):
    assert revoke_new_certificate(terminal, "first").code == 0
    machines = terminal.world.members()
    first_lists = {machine.paths[CURRENT].target for machine in machines}
    observe_wire = observation.wire

    def without_peers(*arguments):
        return replace(observe_wire(*arguments), peer=Served(error="connection refused"), links=frozenset())

    monkeypatch.setattr(observation, "wire", without_peers)
    monkeypatch.setattr(confirmation, "refuse_unreachable_peers", refuse_restarts)
    assert "open connections still work" in revoke_new_certificate(terminal, "second").err
    assert first_lists.isdisjoint(machine.paths[CURRENT].target for machine in machines)


def test_cron_renews_in_a_paused_ca_replacement_of_0_7_with_a_list(terminal, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr(build_host_spec, "revocation_suffix", lambda pki: "")
        terminal.must("certs.revoke --name billing")
        terminal.must("rotate-certs --ca --pause-before-drop")
    cron = terminal.run_as_script("rotate-certs --if-needed -y")
    assert cron.code == 0, cron


def certificate_of_billing(terminal):
    return terminal.world.site.clients["app1"].files("current")["client.crt"].data


@pytest.mark.parametrize("task", ["rotate-certs --if-needed", "rotate-certs --force", "rotate-certs --ca"])
def test_only_deploy_gives_a_revoked_client_a_new_certificate(terminal, task):
    revoked = certificate_of_billing(terminal)
    assert (
        "` gives billing a new certificate, and it asks first"
        in terminal.must("certs.revoke --name billing").out
    )
    terminal.must(task)
    refused = terminal.run_as_script("deploy --confirm demo")
    assert refused.code == exit_codes.REFUSED
    assert "--allow lets-in" in refused.err
    assert certificate_of_billing(terminal) == revoked

    assert terminal.run_as_script("deploy --confirm demo --allow lets-in").code == 0
    assert certificate_of_billing(terminal) != revoked
    terminal.must("plan")


@pytest.mark.parametrize("limit", ["prefix: /billing/", "access: read"])
def test_limits_without_an_auth_key_stop_only_plan_and_deploy(terminal, limit):
    terminal.edit("auth: false\n", "")
    terminal.edit("prefix: /billing/", limit)
    for task in ("plan", "deploy"):
        refused = terminal.run(task)
        assert refused.code == exit_codes.REFUSED
        assert (
            "error: billing can read and write all keys" in refused.err
        )  # Patroni's default prefix does not count
    assert "`auth: true`" in advice(terminal)["limits-need-auth"]
    terminal.must("rotate-certs --force")

    terminal.edit(limit, 'prefix: ""')
    terminal.must("deploy")


def test_limits_need_no_auth_key_while_auth_is_on(terminal):
    terminal.edit("auth: false", "auth: true")
    terminal.must("deploy")
    terminal.edit("auth: true\n", "")
    terminal.must("plan")
    assert "limits-need-auth" not in advice(terminal)


BILLING = "  billing: {prefix: /billing/, hosts: [app1]}\n"


def revoked_names(terminal):
    store = Store.beside(reader.load(terminal.folder / "inventory.yaml"))
    return [entry.name for entry in store.load().revocations.entries]


def test_deploy_revokes_every_certificate_of_a_deleted_client_as_a_danger(terminal):
    terminal.must("rotate-certs --force")
    terminal.edit(BILLING, "")
    refused = terminal.run_as_script("deploy --confirm demo")
    assert refused.code == exit_codes.REFUSED
    assert "--allow locks-out" in refused.err
    terminal.must("rotate-certs --force")
    assert revoked_names(terminal) == []

    assert terminal.run_as_script("deploy --confirm demo --allow locks-out").code == 0
    assert revoked_names(terminal) == ["billing", "billing"]
    assert all(machine.flag("client-crl-file") for machine in terminal.world.members())
    terminal.must("plan")


def test_deploy_says_why_it_cannot_revoke_a_deleted_client(terminal):
    terminal.edit(BILLING, "")
    terminal.edit("nodes:", "tls: {clients: both}\nnodes:")
    planned = terminal.run("plan")
    assert (
        "cannot shut out a deleted client, because the members also serve http" in planned.out + planned.err
    )
    assert "revoked for good" not in planned.out + planned.err


def test_an_encrypted_ca_signs_the_list_for_a_deleted_client(terminal):
    identity = pyrage.x25519.Identity.generate()
    (terminal.folder / "identity").write_text(str(identity))
    (terminal.folder / "identity").chmod(0o600)
    ca_key = f"{{protect: age, recipients: [{identity.to_public()}], identity: identity}}"
    terminal.edit("nodes:", f"pki: {{ca_key: {ca_key}}}\nnodes:")
    terminal.must("certs.init")
    terminal.edit(BILLING, "")
    terminal.must("deploy")

    stored = Store.beside(reader.load(terminal.folder / "inventory.yaml")).load()
    signed = x509.load_der_x509_crl(stored.revocations.files["ca.crl"])
    assert signed.is_signature_valid(stored.authorities.client.parsed.public_key())
    terminal.must("plan")


def test_status_names_a_deleted_client_until_it_is_revoked(terminal):
    terminal.edit(BILLING, "")
    assert "run `certs.revoke --name billing" in advice(terminal)["keys-still-work"]
    terminal.must("certs.revoke --name billing")
    assert "keys-still-work" not in advice(terminal)


@pytest.mark.parametrize("is_cleaned", [True, False])
def test_status_names_a_removed_node_only_while_its_host_has_working_keys(tmp_path, monkeypatch, is_cleaned):
    terminal = deployed_site(tmp_path, monkeypatch, size=4, with_auth=False, rolling=True)
    if not is_cleaned:
        terminal.world.site.take_away("n4")
    terminal.must("remove-node --name n4")
    for _ in range(KEPT):  # the generation with the node's certificates is deleted
        terminal.must("rotate-certs --force")
    if not is_cleaned:
        assert "run `certs.revoke --name n4" in advice(terminal)["keys-still-work"]
        terminal.must("certs.revoke --name n4")
        assert len(revoked_names(terminal)) == 3
    assert "keys-still-work" not in advice(terminal)
