"""What `check` and `plan` say of the clients.

`clients.declare` writes the inventory's `auth` and `clients`. A row of `check` reads here as "RESULT HOST MESSAGE", and a
message about a client begins with its name.
"""

import socket

import pytest

from etcdctl_remote.features.lab.hosts import execute, write
from tests import exit_codes
from tests.cluster import declared_clients as clients
from tests.cluster import drive
from tests.waiting import until

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]


def check_clients(lab):
    """Return the exit code of `check`, and its rows about the clients as text."""
    done = drive.run(lab, "check", "-o", "json")
    rows = [row for row in done.json()["result"] if row["check"] in ("client", "sudo log")]
    return done.code, "\n".join("{result} {node} {message}".format(**row) for row in rows)


def test_check_finds_what_would_leave_a_client_out(lab_factory):
    lab = lab_factory(nodes=1)
    node = lab.node("n1")
    # Three mistakes: `pg` has a misspelt group, `away` has a closed SSH port, and `exposed` has a folder that all may
    # write.
    pg = {"kind": "patroni", "hosts": {"db": node.address}, "group": "postgress"}
    away = {"hosts": {"closed": {"ip": node.address, "ssh": {"port": 23}}}}
    clients.declare(lab, pg=pg, away=away, exposed={"hosts": ["n1"], "to": "/srv/open/app"})
    execute(node, "mkdir -m 777 /srv/open")
    code, output = check_clients(lab)
    assert code == exit_codes.FAILED
    assert "fail db pg: there is no group postgress" in output
    assert "fail closed away: " in output
    assert "fail n1 exposed: another user than root can change /srv/open" in output

    # A sound client passes, but an old Patroni gets a warning.
    execute(node, "groupadd postgres")
    write(node, "/usr/local/bin/patroni", b"#!/bin/sh\necho patroni 3.0.2\n", mode=0o755)
    clients.declare(lab, auth=True, pg=pg | {"group": "postgres"})
    code, output = check_clients(lab)
    assert code == 0, output
    assert "pass db pg: " in output, output
    assert "warn db Patroni 3.0.2 " in output, output

    # A sudo that records its input would also record the keys that we send.
    write(node, "/etc/sudoers.d/record", b"Defaults log_input, iolog_dir=/srv/sudo-io\n", mode=0o440)
    _, output = check_clients(lab)
    assert "fail db sudo records the input" in output


def test_a_connection_from_this_computer_is_taken_for_its_declared_prometheus(lab_factory):
    lab = lab_factory(nodes=1)
    node = lab.node("n1")
    clients.declare(lab, metrics={"kind": "prometheus"})
    drive.must(lab, "deploy", "--confirm", lab.name)
    clients.declare(lab, auth=True, metrics={"kind": "prometheus"})
    with socket.create_connection((node.address, 2379)) as scraper:
        # This open connection stands for a Prometheus on this computer.
        own_address = scraper.getsockname()[0]
        output = drive.run(lab, "plan").out
        assert f"{own_address} is taken to be metrics@laptop" in output, output
        assert "may shut it out" not in output, output

        # A second connection comes from the node itself, where no client is declared.
        execute(node, "systemd-run -q -u etcd-watcher /usr/local/bin/etcdctl.sh watch x")
        until(lambda: "etcdctl" in execute(node, "ss -Htnp dport = :2379"))
        (line,) = drive.lines_with(drive.run(lab, "plan").out, f"{node.address} is connected")
        assert "if it is metrics, auth does not affect it" in line

        clients.declare(lab, auth=True)  # without `metrics`
        assert f"{own_address} is connected, and auth may shut it out" in drive.run(lab, "plan").out
