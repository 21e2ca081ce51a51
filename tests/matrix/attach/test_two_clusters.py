"""The hosts run `etcd.service` and `etcd-events.service`, as kubespray sets them up."""

import re
import shlex
from dataclasses import replace

import pytest

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import each
from tests import exit_codes
from tests.cluster import adopting, attached, drive
from tests.cluster.installers import INSTALLERS, installed_cluster

pytestmark = pytest.mark.cluster

MAIN = replace(INSTALLERS["kubespray"], version="3.6.18", settings={}, afterwards=":")
ADD_EVENTS = r"""set -e; install -d -m 700 /var/lib/etcd-events
sed -E 's/:2379/:2383/g; s/:2380/:2382/g; s|/var/lib/etcd|&-events|; s/\b(n[0-9])([="])/\1-events\2/g' \
  /etc/etcd.env >/etc/etcd-events.env
sed s/etcd.env/etcd-events.env/ /etc/systemd/system/etcd.service >/etc/systemd/system/etcd-events.service
systemctl daemon-reload; systemctl enable -q --now --no-block etcd-events"""
REMOVE_EVENTS = "systemctl disable -q --now etcd-events; rm -rf /etc/systemd/system/etcd-events.service /var/lib/etcd-events"


def test_attach_lists_both_and_then_watches_the_chosen_one(lab3, tmp_path):
    with installed_cluster(lab3, MAIN, tmp_path):
        try:
            each(lab3.nodes, lambda node: execute(node, ADD_EVENTS))
            each(
                lab3.nodes, lambda node: execute(node, "systemctl start etcd-events")
            )  # waits for its quorum
            refusal = adopting.inspect_hosts(lab3, "-o", "json", task="attach")
            assert (refusal.code, refusal.json()["error_code"]) == (exit_codes.REFUSED, "several-etcd"), (
                refusal
            )
            assert not lab3.inventory.exists()
            commands = re.findall("`(attach [^`]+)`", adopting.inspect_hosts(lab3, task="attach").err)
            assert [command.split()[-1] for command in commands] == ["etcd.service", "etcd-events.service"]

            drive.must(lab3, *shlex.split(commands[1]))
            attached.await_healthy(lab3)
            execute(lab3.nodes[2], "systemctl stop etcd-events")
            attached.run(lab3, "health", code=exit_codes.FAILED)
            attached.run(lab3, "start -y")
            attached.await_healthy(lab3)
        finally:
            each(lab3.nodes, lambda node: execute(node, REMOVE_EVENTS))
