"""etcd comes from each host's own package mirror, and its package is never installed."""

import pytest

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import each
from tests import exit_codes
from tests.cluster import clients, debian_packages, drive, invariants
from tests.cluster.debian_packages import MIRROR, VERSIONS, download

pytestmark = pytest.mark.cluster


def offer_on_mirrors(lab, packages, version):
    """Put these packages on each node's local mirror, and have the inventory ask for this version from there."""
    each(lab.nodes, lambda node: debian_packages.offer(node, packages))
    drive.edit(lab, version=f'"{version}"', release="{from: distribution}")


@pytest.mark.parametrize(("os", "size"), [("debian12", 5), ("debian13", 3)])
def test_the_package_is_unpacked_and_its_rebuild_is_rolled_out(lab_factory, tmp_path, os, size):
    lab = lab_factory(size, os=os)
    packages = download(os)
    offer_on_mirrors(lab, packages, VERSIONS[os])

    # The programs come from the package, which is not installed.
    checks = drive.document(lab, "check")["result"]
    assert any(VERSIONS[os] in row["message"] for row in checks if row["check"] == "release")
    drive.deploy(lab)
    assert set(invariants.running_releases(lab).values()) == {VERSIONS[os]}
    assert execute(lab.nodes[0], "dpkg -l 'etcd*' 2>/dev/null; ls /usr/bin/etcd* 2>/dev/null; :") == ""
    drive.assert_converged(lab)
    drive.must(lab, "backup")

    # A new build of the same version is rolled out under load.
    rebuilt = debian_packages.rebuild(packages, tmp_path)
    offer_on_mirrors(lab, rebuilt, VERSIONS[os])
    each(lab.nodes, lambda node: execute(node, "apt-get update -qq"))
    assert "deploy" in drive.ends(lab, 0, "versions", codes="newer-patch").commands
    assert drive.run(lab, "plan").code == exit_codes.CHANGES
    before = drive.pids(lab)
    clients.equip(lab, tmp_path)
    with clients.writing_patiently(lab, tmp_path) as writes:
        drive.deploy(lab)
    invariants.assert_nothing_lost(lab, writes)
    assert not before.items() & drive.pids(lab).items()  # every member has a new process
    for node in lab.nodes:
        assert execute(node, "cat /opt/etcd/v*/.build").strip() == debian_packages.build_of(rebuilt[0])

    offer_on_mirrors(lab, packages, VERSIONS[os])
    # The mirrors offer the older build again, and the newer one stays.
    drive.assert_converged(lab)


def test_upgrade_takes_the_version_that_the_hosts_offer(lab3):
    offer_on_mirrors(lab3, download("debian12"), "3.4.23")
    drive.deploy(lab3)
    drive.put(lab3.nodes[0], "precious", "kept")

    # Debian 12 does not offer 3.5.
    upgrade = ("upgrade", "--to", "3.5.16", "--confirm", lab3.name)
    drive.ends(lab3, exit_codes.USAGE, *upgrade, naming=["3.4.23"])

    # Debian 13 does.
    offer_on_mirrors(lab3, download("debian13"), "3.4.23")
    drive.must(lab3, "check")
    assert "`upgrade --to 3.5.16`" in drive.must(lab3, "versions").out
    drive.must(lab3, *upgrade, "--allow", "known-bugs")
    assert set(invariants.running_releases(lab3).values()) == {"3.5.16"}
    assert drive.get(lab3.nodes[2], "precious") == "kept"
    drive.assert_converged(lab3)


def test_a_package_that_differs_from_the_mirrors_list_is_not_unpacked(lab3):
    offer_on_mirrors(lab3, download("debian12"), "3.4.23")
    # Change one byte of the package on n2's mirror.
    execute(
        lab3.node("n2"),
        f"printf x | dd of=$(echo {MIRROR}/etcd-server*) bs=1 seek=100000 conv=notrunc status=none",
    )
    failed = drive.ends(lab3, exit_codes.FAILED, "deploy", "-y")
    assert "Hash Sum mismatch" in failed.hosts["n2"]  # apt's words
    assert execute(lab3.node("n2"), "ls -A /opt/etcd") == ""
