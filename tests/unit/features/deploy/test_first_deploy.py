"""What a new user sees of a first deploy: a plan in plain words, and this computer's faults before the question."""

import errno
import os
import re
from pathlib import Path

import pyrage
import pytest

from etcdctl_remote.engine.session.consent import Consent
from tests import exit_codes
from tests.simulation.machine import blank_machines
from tests.simulation.terminal import open_terminal, site_world

INVENTORY = 'cluster: demo\nversion: "3.6.14"\nnodes: {n1: 10.0.0.1, n2: 10.0.0.2, n3: 10.0.0.3}\n'


@pytest.fixture
def terminal(tmp_path, monkeypatch):
    terminal = open_terminal(site_world(blank_machines()), tmp_path / "work", monkeypatch)
    (terminal.folder / "inventory.yaml").write_text(INVENTORY)
    return terminal


@pytest.fixture
def refusal(terminal, monkeypatch):
    """Return a function that deploys, and returns the error. The question must not be reached."""
    monkeypatch.setattr(Consent, "obtain", lambda *_: pytest.fail("the operator was asked"))

    def deploy(code):
        answer = terminal.run("deploy")
        assert (answer.code, terminal.world.done) == (code, []), answer.err
        assert list(terminal.folder.rglob(".partial-*")) == []
        return answer.err

    return deploy


def test_the_first_plan_speaks_of_certificates_and_units(terminal):
    answer = terminal.must("deploy")
    shown = answer.out + answer.err
    assert "   n1 n2 n3  write certificates and keys, etcd's directories and etcdctl.sh\n" in shown
    assert "   n1 n2 n3  write the systemd unit /etc/systemd/system/etcd.service\n" in shown
    assert re.findall(r"pki/[0-9a-f]{16}|\d+ more| \+\d+", shown) == []
    assert list(terminal.folder.rglob(".partial-*")) == []


def test_a_file_in_the_place_of_the_store_is_refused(terminal, refusal):
    (terminal.folder / "certs").write_text("notes")
    assert re.search(r"certs/demo\S* cannot be read: Not a directory", refusal(exit_codes.USAGE))


@pytest.mark.parametrize(("call", "number"), [("mkdir", errno.EACCES), ("symlink", errno.EPERM)])
def test_a_folder_that_is_not_ours_or_has_no_links_is_refused(terminal, refusal, monkeypatch, call, number):
    """Tests may run as root, whom no mode keeps out."""
    real_call = getattr(os, call)

    def deny_in_certs(*paths, **options):
        if any(f"{terminal.folder}/certs/" in str(path) for path in paths):
            raise OSError(number, os.strerror(number))
        return real_call(*paths, **options)

    (terminal.folder / "certs").mkdir()
    monkeypatch.setattr(os, call, deny_in_certs)
    assert f"certs: {os.strerror(number)}; nothing was changed" in refusal(exit_codes.REFUSED)


def test_a_drive_without_file_modes_is_refused(refusal, monkeypatch):
    """A Windows drive under WSL gives every file the mode 0777. The store would refuse its own keys there."""
    rename = os.replace

    def rename_and_open_to_all(old, new):
        Path(old).chmod(0o777)
        rename(old, new)

    monkeypatch.setattr(os, "replace", rename_and_open_to_all)
    assert "files there get mode 0777" in refusal(exit_codes.REFUSED)


def test_a_missing_passphrase_for_the_new_cas_is_refused(terminal, refusal):
    terminal.edit("nodes:", "pki: {ca_key: {protect: passphrase, passphrase: env:NOT_SET}}\nnodes:")
    assert "$NOT_SET, which is not set" in refusal(exit_codes.USAGE)


def test_a_missing_identity_for_the_new_cas_is_refused(terminal, refusal):
    recipient = pyrage.x25519.Identity.generate().to_public()
    ca_key = f"{{protect: age, recipients: [{recipient}], identity: missing.key}}"
    terminal.edit("nodes:", f"pki: {{ca_key: {ca_key}}}\nnodes:")
    assert "missing.key cannot be read" in refusal(exit_codes.USAGE)
