"""`attach` and `adopt` on hosts that are forwarded ports of one address.

A `Relay` forwards a port of 127.0.0.1 to a node's SSH port. `ops` is the lab's SSH user.
"""

from contextlib import ExitStack

import pytest
import yaml

from tests import exit_codes
from tests.cluster import drive
from tests.cluster.installers import INSTALLERS, installed_cluster
from tests.contract.relay import Relay

pytestmark = pytest.mark.cluster


def test_the_inventories_keep_each_hosts_user_and_port(lab3, tmp_path):
    with installed_cluster(lab3, INSTALLERS["percona"], tmp_path), ExitStack() as relays:
        host_keys = lab3.known_hosts.read_text()
        known_hosts = tmp_path / "known_hosts"
        flags = ["--cluster", lab3.name, "--key", str(lab3.key), "--known-hosts", str(known_hosts)]
        expected = []
        for node in lab3.nodes:
            relay = Relay(target=22, host=node.address)
            relays.callback(relay.die)
            host_keys = host_keys.replace(node.address, f"[127.0.0.1]:{relay.port}")
            flags += ["--host", f"ops@127.0.0.1:{relay.port}"]
            expected.append(
                {"address": node.address, "host": "127.0.0.1", "ssh": {"user": "ops", "port": relay.port}}
            )
        known_hosts.write_text(host_keys)

        def inventory_nodes():
            return list(yaml.safe_load(lab3.inventory.read_text())["nodes"].values())

        attached = drive.document(lab3, "attach", *flags)
        assert [member["state"] for member in attached["members"]] == ["serving"] * 3
        assert inventory_nodes() == expected
        drive.must(lab3, "health")
        # `adopt` rewrites the attached inventory.
        drive.must(lab3, "adopt")
        assert inventory_nodes() == expected

        lab3.inventory.unlink()
        # Without an inventory, `adopt` writes the same entries from the flags.
        drive.must(lab3, "adopt", *flags)
        assert inventory_nodes() == expected

        lab3.inventory.unlink()
        relay.die()  # the relay of the last host
        refusal = drive.ends(lab3, exit_codes.REFUSED, "attach", *flags)
        assert list(refusal.hosts) == [f"127.0.0.1:{relay.port}"]
