"""The printed steps upgrade Debian 12's etcd to 3.6, under a Patroni that uses the v2 API.

etcd 3.6 has no v2 API, so the upgrade is refused until Patroni's section `etcd:` has become `etcd3:`.
`patroni_pair.running_pair` starts the primary pg1 and its replica pg2, and `pair.keeping` asserts that pg1 stays the primary
and never stops.
"""

import json
from dataclasses import replace

import pytest

from etcdctl_remote.features.lab import releases
from tests import exit_codes
from tests.cluster import adopting, drive, installers, invariants, patroni_pair

pytestmark = [pytest.mark.cluster, pytest.mark.alone, pytest.mark.timeout(900)]

# Debian's package, without TLS.
DEBIAN = replace(
    installers.INSTALLERS["debian"], ca="", clients="http://{address}:2379", settings={"enable-v2": "true"}
)


def test_the_primary_is_kept(lab_factory, programs, tmp_path):
    lab = lab_factory(version=DEBIAN.version)
    hosts = ",".join(f"{node.address}:2379" for node in lab.nodes)
    section = f"etcd:\n  hosts: {hosts}\n"
    upgrade = ("upgrade", "--to", "3.6.18")
    with (
        installers.installed_cluster(lab, DEBIAN, tmp_path),
        patroni_pair.running_pair(lab, programs, declared=False, section=section) as pair,
        pair.keeping("pg1"),
    ):
        config_before = pair.config
        adopting.write_inventory(lab)
        drive.must(lab, "adopt", "-y")
        adopting.edit(lab, release={"archive": releases.pattern()})
        done = drive.ends(lab, exit_codes.REFUSED, *upgrade, "--confirm", lab.name, codes="v2-clients")
        assert "/members/pg1" in done.json()["error"]
        assert "etcd3:" in done.commands

        # Move Patroni to the v3 API.
        pair.patronictl("pause --wait")
        (pair.base / "given/patroni.yml").write_text(section.replace("etcd:", "etcd3:"))
        for name, role in (("pg1", "Leader"), ("pg2", "Replica")):
            pair.stop(name)
            pair.start(name)
            pair.until(lambda role=role: role in pair.patronictl("list"))
        pair.until(lambda: "v2-clients" not in drive.run(lab, *upgrade, "-n", "-o", "json").codes)

        drive.ends(lab, exit_codes.REFUSED, *upgrade, "--confirm", lab.name, codes="v2-keys")
        upgraded = drive.must(lab, *upgrade, "--confirm", lab.name, "--allow", "v2-keys")
        assert "patronictl resume" in upgraded.commands
        pair.patronictl("resume")
        assert set(invariants.running_releases(lab).values()) == {"3.6.18"}
        # The upgrade has saved the v2 keys in a file.
        (v2_keys_file,) = lab.state.glob("backups/*.v2-keys.json")
        assert {"config", "initialize"} <= {
            entry["key"].rpartition("/")[2] for entry in json.loads(v2_keys_file.read_text())
        }
        assert pair.config == config_before
        drive.assert_converged(lab)
