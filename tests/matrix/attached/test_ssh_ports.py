"""`attach` and `adopt` on hosts that are forwarded ports of one address."""

from __future__ import annotations

from contextlib import ExitStack

import pytest
import yaml

from tests.cluster import drive
from tests.cluster.installers import INSTALLERS, installed
from tests.contract.relay import Relay

pytestmark = pytest.mark.cluster


def test_the_inventories_keep_each_hosts_user_and_port(lab3, tmp_path):
    with installed(lab3, INSTALLERS["percona"], tmp_path), ExitStack() as relays:
        keys = lab3.known_hosts.read_text()
        known_hosts = tmp_path / "known_hosts"
        flags = ["--cluster", lab3.name, "--key", str(lab3.key), "--known-hosts", str(known_hosts)]
        expected = []
        for node in lab3.nodes:
            relay = Relay(target=22, host=node.address)
            relays.callback(relay.die)
            keys = keys.replace(node.address, f"[127.0.0.1]:{relay.port}")
            flags += ["--host", f"ops@127.0.0.1:{relay.port}"]
            expected.append(
                {"address": node.address, "host": "127.0.0.1", "ssh": {"user": "ops", "port": relay.port}}
            )
        known_hosts.write_text(keys)

        def nodes():
            return list(yaml.safe_load(lab3.inventory.read_text())["nodes"].values())

        attached = drive.document(lab3, "attach", *flags)
        assert [member["state"] for member in attached["members"]] == ["serving"] * 3
        assert nodes() == expected
        drive.must(lab3, "health")
        drive.must(lab3, "adopt")
        assert nodes() == expected

        lab3.inventory.unlink()
        drive.must(lab3, "adopt", *flags)
        assert nodes() == expected

        lab3.inventory.unlink()
        relay.die()  # the relay of the last host
        assert "run the task again without that host" in drive.run(lab3, "attach", *flags).err
