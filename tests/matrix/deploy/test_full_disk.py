"""A member on a full disk recovers when its operator follows the advice."""

import re

import pytest

from etcdctl_remote.features.lab.hosts import execute
from tests.cluster import drive, saved_cluster
from tests.cluster.follow_advice import advice_with, follow
from tests.cluster.status_queries import DATA, member_ids, status_advice, wait_until
from tests.lab import faults
from tests.lab.fixture_types import LabFactory

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]


# Writes about 10 MB, so that every member's database must grow.
GROW = "for i in 1 2 3 4 5 6 7 8; do head -c 900000 /dev/urandom | base64 -w0 | etcdctl.sh put big$i || true; done"


def test_full_disk_is_reported_and_start_works_once_there_is_room(lab_factory: LabFactory) -> None:
    lab = lab_factory(nodes=3, disks={DATA: 600})  # in MiB
    saved_cluster.restore(lab)
    first, _, third = lab.nodes
    before = member_ids(lab)

    faults.fill(third, DATA)
    execute(first, GROW)
    wait_until(lambda: f"`sudo du -axh -d 2 {DATA} " in status_advice(lab))  # to find what fills the disk

    faults.free(third, DATA)
    drive.must(lab, "start", "-y")
    assert follow(lab) == []  # `status` has no further advice
    assert member_ids(lab) == before  # no member was replaced


def test_a_log_that_fills_the_disk_is_named_in_time_and_the_advised_settings_shrink_it(lab_factory):
    lab = lab_factory(nodes=1, disks={DATA: 570})
    drive.deploy(lab)
    (node,) = lab.nodes
    overwrite = """head -c 1000000 /dev/zero | tr '\\0' x >/root/value
    for turn in $(seq 35); do
      for _ in $(seq 10); do etcdctl.sh put big -w fields </root/value >/root/answer; done
      etcdctl.sh compact --physical "$(sed -n 's/.*Revision" : //p' /root/answer)"
    done"""
    execute(node, overwrite)
    status = drive.document(lab, "status")
    (settings,) = re.findall(r"`settings: (.*?)`", advice_with(status, "disk-nearly-full"))
    assert status["state"] == "healthy"

    drive.edit(lab, settings=settings)
    drive.deploy(lab)
    wait_until(lambda: drive.document(lab, "status")["advice_codes"] == [])
    execute(node, overwrite)
    assert drive.document(lab, "status")["state"] == "healthy"
