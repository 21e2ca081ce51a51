"""What `check` and `plan` say of the clients.

`clients.declare` writes the inventory's `auth` and `clients`.
"""

import re
import socket
from collections import defaultdict

import pytest

from etcdctl_remote.features.lab.hosts import execute, write
from tests import exit_codes
from tests.cluster import declared_clients as clients
from tests.cluster import drive
from tests.waiting import until

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]


def check(lab, name="client"):
    """Return the exit code of `check`, and the messages of one of its checks, by their result and host."""
    done = drive.run(lab, "check", "-o", "json")
    messages = defaultdict(str)
    for row in done.json()["result"]:
        if row["check"] == name:
            messages[row["result"], row["node"]] += f"{row['message']}\n"
    return done.code, messages


def plan(lab):
    """Return the dangers and the notes of the plan, each as one text."""
    document = drive.ends(lab, exit_codes.CHANGES, "plan").json()
    return "\n".join(document["dangers"]), "\n".join(document["notes"])


def test_check_finds_what_would_leave_a_client_out(lab_factory):
    lab = lab_factory(nodes=1)
    node = lab.node("n1")
    # Three mistakes: `pg` has a misspelt group, `away` has a closed SSH port, and `exposed` has a folder that all may
    # write.
    pg = {"kind": "patroni", "hosts": {"db": node.address}, "group": "postgress"}
    away = {"hosts": {"closed": {"ip": node.address, "ssh": {"port": 23}}}}
    clients.declare(lab, pg=pg, away=away, exposed={"hosts": ["n1"], "to": "/srv/open/app"})
    execute(node, "mkdir -m 777 /srv/open")
    code, messages = check(lab)
    assert code == exit_codes.FAILED
    assert "postgress" in messages["fail", "db"]
    assert "away" in messages["fail", "closed"]
    assert "/srv/open" in messages["fail", "n1"]

    # A sound client passes, but an old Patroni gets a warning.
    execute(node, "groupadd postgres")
    write(node, "/usr/local/bin/patroni", b"#!/bin/sh\necho patroni 3.0.2\n", mode=0o755)
    clients.declare(lab, auth=True, pg=pg | {"group": "postgres"})
    code, messages = check(lab)
    assert code == 0, messages
    assert "pg" in messages["pass", "db"]
    assert "3.0.2" in messages["warn", "db"]

    # A sudo that records its input would also record the keys that we send.
    write(node, "/etc/sudoers.d/record", b"Defaults log_input, iolog_dir=/srv/sudo-io\n", mode=0o440)
    _, messages = check(lab, "sudo log")
    assert ("fail", "db") in messages


def test_a_connection_from_this_computer_is_taken_for_its_declared_prometheus(lab_factory):
    lab = lab_factory(nodes=1)
    node = lab.node("n1")
    clients.declare(lab, metrics={"kind": "prometheus"})
    drive.must(lab, "deploy", "--confirm", lab.name)
    clients.declare(lab, auth=True, metrics={"kind": "prometheus"})
    with socket.create_connection((node.address, 2379)) as scraper:
        # This open connection stands for a Prometheus on this computer.
        own_address = scraper.getsockname()[0]
        dangers, notes = plan(lab)
        assert list(drive.lines_with(notes, own_address, "metrics@laptop"))
        assert own_address not in dangers

        # A second connection comes from the node itself, where no client is declared.
        execute(node, "systemd-run -q -u etcd-watcher /usr/local/bin/etcdctl.sh watch x")
        until(lambda: "etcdctl" in execute(node, "ss -Htnp dport = :2379"))
        dangers, _ = plan(lab)
        (line,) = drive.lines_with(dangers, node.address)
        assert "metrics" in line  # as a guess at who is connected

        clients.declare(lab, auth=True)  # without `metrics`
        dangers, _ = plan(lab)
        assert own_address in re.findall(r"[\d.]+\d", dangers)
