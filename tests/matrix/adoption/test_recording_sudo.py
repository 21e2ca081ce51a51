"""Where sudo records the output of commands, `adopt` prints no key, also none that lies in a certificate's file."""

from dataclasses import replace

import pytest

from etcdctl_remote.features.lab.hosts import execute, write
from tests.cluster import adopting, secrets
from tests.cluster.installers import INSTALLERS, installed_cluster

pytestmark = pytest.mark.cluster


def test_a_key_in_the_file_of_the_ca_stays_out_of_the_log(lab_factory, tmp_path):
    lab = lab_factory(1)
    (node,) = lab.nodes
    installer = replace(INSTALLERS["etcdadm"], nodes=1)
    with installed_cluster(lab, installer, tmp_path):
        execute(node, 'cat "$1" >>"$2"', installer.ca_key, installer.ca)
        write(node, "/etc/sudoers.d/record", b"Defaults log_output\n", mode=0o440)

        assert "`log_output`" in str(adopting.inspect_hosts(lab))
        recorded = secrets.sudo_log(secrets.scan_node(node))
        assert b"BEGIN CERTIFICATE" in recorded
        assert not secrets.ANY_PRIVATE_KEY.search(recorded)
