"""A script that deploys an edited inventory takes no access away, and opens none, unless it allows that."""

import pytest

from tests import exit_codes
from tests.simulation.accounts import accounts_in
from tests.simulation.endings import deployed_site


@pytest.mark.parametrize(
    ("old", "new", "code"),
    [
        ("prefix: /billing/", "prefix: /biling/", "locks-out"),
        ("  billing: {prefix: /billing/, hosts: [app1]}\n", "", "locks-out"),
        ("auth: true", "auth: false", "lets-in"),
    ],
)
def test_an_edit_that_changes_access_needs_its_code(tmp_path, monkeypatch, old, new, code):
    terminal = deployed_site(tmp_path, monkeypatch)
    before = accounts_in(terminal.world.acknowledged)
    terminal.edit(old, new)

    refused = terminal.run_as_script("deploy --confirm demo")
    assert refused.code == exit_codes.REFUSED
    assert f"--allow {code}" in refused.err
    assert accounts_in(terminal.world.acknowledged) == before

    assert terminal.run_as_script(f"deploy --confirm demo --allow {code}").code == 0
    assert accounts_in(terminal.world.acknowledged) != before
    assert "nothing to do" in terminal.run_as_script("deploy -y").out
