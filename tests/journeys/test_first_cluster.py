"""The README's first commands, then a backup and its restore. This is the journey of `make test`."""

import re

import pytest

from tests.cluster import drive

pytestmark = pytest.mark.cluster

MOST_MODULES = 149
"""How many of our modules and packages `health` may import. Imports take most of its time."""
MOST_MODULES_OF_IDLE_DEPLOY = 400


def test_a_new_cluster_is_healthy_gets_new_certificates_and_is_restored(lab_factory):
    lab = lab_factory(os="debian12")  # the image of `make demo`
    n1 = lab.nodes[0]
    drive.deploy(lab)

    processes = drive.pids(lab)
    old_serials = served_serials(lab)
    drive.must(lab, "rotate-certs", "--force", "-y")
    assert served_serials(lab).isdisjoint(old_serials)
    assert drive.pids(lab) == processes  # no member was restarted

    drive.put(n1, "greeting", "saved")
    assert drive.document(lab, "backup")["drilled"]  # a test restore has passed
    # `health` succeeds, and must stay quick, also now that there is a backup.
    modules = loaded_modules(lab, "health")
    assert "etcdctl_remote.features.status.health" in modules
    assert len(modules) <= MOST_MODULES, " ".join(modules)
    modules = loaded_modules(lab, "deploy")
    assert len(modules) <= MOST_MODULES_OF_IDLE_DEPLOY, " ".join(modules)

    drive.put(n1, "greeting", "overwritten")
    drive.must(lab, "restore", "--from", "latest", "--confirm", lab.name)
    assert [drive.get(node, "greeting") for node in lab.nodes] == ["saved"] * 3
    drive.assert_converged(lab)


def served_serials(lab):
    """Return the serial numbers of the certificates that the members present on their client and peer ports."""
    return {drive.served_certificate(node, port).serial_number for node in lab.nodes for port in (2379, 2380)}


def loaded_modules(lab, task):
    """Run a task in a new interpreter, and list the modules of ours that it has loaded by its end."""
    done = drive.finish(drive.start(lab, task, program=drive.AS_NEW_PROCESS, env={"PYTHONVERBOSE": "1"}))
    assert done.code == 0, done
    # With PYTHONVERBOSE, Python prints a line such as `import 'etcdctl_remote.errors'` for each module.
    return sorted(set(re.findall(r"import '(etcdctl_remote[\w.]*)'", done.err)))
