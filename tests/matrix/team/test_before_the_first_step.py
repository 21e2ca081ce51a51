"""A task refuses before its first step, and its dry run refuses in the same way, over a connection that cannot write."""

import pytest

from etcdctl_remote.features.lab.hosts import execute, write
from tests import exit_codes
from tests.cluster import declared_clients, drive

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

DATA = "/var/lib/etcd/member"
LISTEN = "systemd-run --unit squatter systemd-socket-activate --listen 2380 --accept cat 2>&1"


def assert_refused_alike(lab, value, *line):
    errors = []
    for flags in (("--dry-run",), ("--confirm", lab.name)):
        done = drive.ends(lab, exit_codes.REFUSED, *line, *flags)
        errors.append(done.json()["error"])
        assert value in done.out, done
    assert errors[0] == errors[1]


def skipped_checks(lab, *line):
    return drive.document(lab, *line, "--dry-run")["skipped_checks"]


def test_dry_runs_refuse_what_the_real_runs_refuse(lab3):
    n1, _, n3 = lab3.nodes
    drive.list_only_nodes(lab3, "n1", "n2")
    assert skipped_checks(lab3, "deploy")
    drive.must(lab3, "deploy", "--confirm", lab3.name)
    drive.must(lab3, "certs.issue", "--name", "app", "--out", str(lab3.state / "app"))
    revoke = ("certs.revoke", "--name", "app")
    replace_ca = ("rotate-certs", "--ca", "--pause-before-leaves")

    drive.list_only_nodes(lab3, "n1", "n2", "n3")
    with drive.assert_untouched(lab3, but=DATA):
        skipped_by_add_node = skipped_checks(lab3, "add-node")
    execute(n3, LISTEN)
    assert_refused_alike(lab3, "2380", "add-node")
    execute(n3, "systemctl stop squatter")

    drive.list_only_nodes(lab3, "n1", "n2")
    with drive.assert_untouched(lab3, but=DATA):
        (trial_start,) = skipped_checks(lab3, *revoke)
        assert trial_start in skipped_by_add_node
        assert skipped_checks(lab3, *replace_ca) == []
        drive.edit(lab3, service="{Nice: -1}")
        _check_of_the_unit, second = skipped_checks(lab3, "deploy")
        assert second == trial_start

    drive.edit(lab3, service="{}", ports="{metrics: 22}")  # sshd has that port
    assert_refused_alike(lab3, "22", "deploy")
    assert_refused_alike(lab3, "22", *revoke)
    assert drive.run(lab3, "plan").code == exit_codes.CHANGES

    drive.edit(lab3, ports="{}")
    write(n1, "/etc/sudoers.d/record", b"Defaults log_input, iolog_dir=/srv/sudo-io\n", mode=0o440)
    assert_refused_alike(lab3, "NOLOG_INPUT", *replace_ca)
    execute(n1, "rm /etc/sudoers.d/record")

    # With auth on, the nodes lack their users. Only a task that is not refused creates them.
    declared_clients.enable_by_hand(lab3, n1)
    drive.edit(lab3, ports="{metrics: 22}")
    assert drive.run(lab3, "deploy", "--confirm", lab3.name).code == exit_codes.REFUSED
    assert "etcdctl-n2" not in declared_clients.users(n1)
    drive.edit(lab3, ports="{}")
    drive.must(lab3, "deploy", "--confirm", lab3.name)
    assert "etcdctl-n2" in declared_clients.users(n1)
