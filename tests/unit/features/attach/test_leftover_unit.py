"""`attach` finds a stopped unit beside an etcd that was started by hand."""

from tests.unit.engine.installation.discovery.scans import find, process, unit


def test_the_running_etcd_is_preferred_so_that_backups_have_its_data():
    by_hand = process("etcd", "--data-dir=/srv/etcd", cgroup="0::/user.slice/session-1.scope")
    assert find(by_hand + unit("/usr/bin/etcd --data-dir=/leftover"), attaching=True).data == "/srv/etcd"
