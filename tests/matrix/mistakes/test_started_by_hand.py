"""An etcd without a unit and without settings, as the first page of etcd's manual starts it."""

import pytest

from etcdctl_remote.features.lab import releases
from etcdctl_remote.features.lab.hosts import execute
from tests import exit_codes
from tests.cluster import adopting, attached, drive
from tests.lab.fixture_types import NEWEST
from tests.matrix.mistakes.setups import DATA
from tests.matrix.mistakes.styles import PROGRAM

pytestmark = pytest.mark.cluster

START = f"""systemctl daemon-reload; mkdir -p {DATA}; cd {DATA}
setsid timeout 120 {PROGRAM} "$@" >/dev/null 2>&1 </dev/null & echo $!
etcdctl put key value >/dev/null"""


def test_its_settings_are_read_from_its_process_and_no_task_stops_it(cluster):
    cluster.create(NEWEST, "flags")
    cluster.wipe()  # leaves only the programs
    lab = cluster.lab
    n1 = lab.node("n1")
    pid = execute(n1, START, f"--advertise-client-urls=http://{n1.address}:2379").strip()
    try:
        attach = adopting.inspect_hosts(lab, nodes=[n1], task="attach")
        check = drive.run(lab, "check", "--from", cluster.client.address, "-o", "json")
        restart = drive.run(lab, "restart", "-y", "--confirm", lab.name)
    finally:
        execute(n1, 'kill "$1"', pid)
    assert f"{DATA}/default.etcd" in attach.out, attach
    assert "client-endpoint" in check.codes, check
    assert list(drive.lines_with(check.out, "http://localhost:2379", "--listen-client-urls")), check
    assert restart.code == exit_codes.REFUSED, restart


def test_it_is_backed_up_instead_of_the_data_of_a_stopped_unit(cluster):
    cluster.create_working(NEWEST, "flags")
    lab = cluster.lab
    n1 = lab.node("n1")
    for node in lab.nodes:
        execute(node, "systemctl stop etcd")
    pid = execute(n1, START, f"--advertise-client-urls=http://{n1.address}:2379").strip()
    try:
        attach = adopting.inspect_hosts(lab, nodes=[n1], task="attach")
        adopting.edit(lab, release={"archive": releases.pattern()})
        drive.must(lab, "backup")
        assert attached.status(lab)["state"] == "healthy"
    finally:
        execute(n1, 'kill "$1"', pid)
    assert f"{DATA}/default.etcd" in attach.out, attach
