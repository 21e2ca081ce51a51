"""A key that is added to `pki.shared.recipients` gets the store only through a confirmed step of `deploy`."""

import json

import pyrage
import pytest

from tests import exit_codes
from tests.cluster.folders import new_identity
from tests.simulation.endings import deployed_site


def can_read_a_copy(identity, folder):
    def opens(path):
        try:
            return bool(pyrage.decrypt(path.read_bytes(), [identity]))
        except pyrage.DecryptError:
            return False

    return any(map(opens, folder.glob("*.age")))


@pytest.mark.parametrize("shared_before", [True, False])
def test_added_key_gets_nothing_before_a_yes_to_the_step_that_names_it(tmp_path, monkeypatch, shared_before):
    terminal = deployed_site(tmp_path, monkeypatch, with_auth=False)
    own = new_identity(terminal.folder)
    colleague = pyrage.x25519.Identity.generate()
    added = str(colleague.to_public())
    shared = {"at": "../shared", "recipients": [own], "identity": "identity"}
    terminal.edit("nodes:\n", f"pki: {json.dumps({'shared': shared})}\nnodes:\n")
    if shared_before:
        terminal.must("deploy")
    terminal.edit(f'"{own}"', f'"{own}", "{added}"')

    plan = terminal.run("plan").out
    assert (added in plan, own in plan) == (True, not shared_before)
    assert terminal.run_as_script("deploy").code == exit_codes.USAGE  # not confirmed
    terminal.run_as_script("rotate-certs --if-needed -y")
    issued = terminal.run_as_script("certs.issue --name app")
    assert issued.code == (0 if shared_before else exit_codes.FAILED)
    assert not can_read_a_copy(colleague, tmp_path / "shared")

    assert terminal.run_as_script("deploy -y").code == 0, terminal.transcript[-1]
    assert can_read_a_copy(colleague, tmp_path / "shared")
    assert "nothing to do" in terminal.must("plan").out
