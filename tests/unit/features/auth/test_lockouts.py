"""Turning auth on is a danger for the certificates from `certs.issue` that would have no user."""

from tests import exit_codes
from tests.simulation.accounts import accounts_in
from tests.simulation.endings import deployed_site
from tests.simulation.parts.site import ClientHost


def test_script_does_not_lock_out_an_application_that_the_store_knows(tmp_path, monkeypatch):
    terminal = deployed_site(tmp_path, monkeypatch, with_auth=False)
    for options in ("batch", "root", "metrics --kind prometheus", "proxy --usage server --names proxy"):
        terminal.must(f"certs.issue --name {options}")
    terminal.edit("auth: false", "auth: true")

    refused = terminal.run_as_script("deploy --confirm demo")

    assert refused.code == exit_codes.REFUSED
    (danger,) = [note for note in terminal.run("plan -o json").json()["notes"] if "locked out" in note]
    assert danger.startswith("will be locked out: batch has a certificate")
    assert not accounts_in(terminal.world.acknowledged).enabled

    # As a client of the inventory, it gets a user.
    terminal.world.site.clients["app2"] = ClientHost()
    terminal.edit("clients:\n", "clients:\n  batch: {prefix: /batch/, hosts: [app2]}\n")
    assert terminal.run_as_script("deploy -y").code == 0, terminal.transcript[-1]
    assert accounts_in(terminal.world.acknowledged).enabled
