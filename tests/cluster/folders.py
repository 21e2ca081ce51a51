"""Give a lab's cluster a second operator."""

import shutil
from dataclasses import replace

import pyrage

from etcdctl_remote.features.lab.hosts import execute
from tests import exit_codes

from . import drive


def copy(lab, place, *without):
    """Return the lab as it is run from a `cp -a` of its folder."""
    shutil.copytree(lab.state, place, symlinks=True, ignore=shutil.ignore_patterns(*without))
    (place / ".gitignore").unlink(missing_ok=True)  # the lab's own
    return replace(lab, state=place)


def new_identity(folder):
    """Write an operator's own key into a folder, and return its recipient."""
    identity = pyrage.x25519.Identity.generate()
    (folder / "identity").write_text(str(identity))
    return str(identity.to_public())


def run_with_confirm(lab, *words, **options):
    return drive.must(lab, *words, "--confirm", lab.name, **options)


def assert_refused(lab, code, *words):
    """Run a task that must be refused with this code, and return its error."""
    done = drive.run(lab, *words, "-o", "json")
    assert (done.code, done.json().get("error_code")) == (exit_codes.REFUSED, code), done
    return done.json()


def installed_hashes(lab):
    """Hash the units, the certificates and the clients' files of all hosts."""
    script = (
        f"sha256sum /etc/systemd/system/etcd.service {drive.PKI}/* /etc/etcd-clients/*/*/current/* 2>&1; :"
    )
    return [execute(node, script) for node in lab.nodes]
