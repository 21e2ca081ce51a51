"""Packages that would take over etcd on a host are found by their scripts, and the advised removal is safe."""

import subprocess
from dataclasses import replace
from pathlib import Path

import pytest

from etcdctl_remote import scripts
from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.engine.preflight.packages import Package, read_packages
from tests.shells import runs, sh

from .host_facts import cluster

pytestmark = runs()

# From Debian 12 and 13: what the etcd package runs after it is installed, and after it is removed or purged.
POSTINST = """#!/bin/sh
# deb-systemd-invoke restart 'etcd.service', says a comment
adduser --system --group --home /var/lib/etcd/ etcd
    deb-systemd-invoke $_dh_action 'etcd.service' >/dev/null || true
"""
POSTRM = """#!/bin/sh
if [ "$1" = "purge" ]; then
	deb-systemd-helper purge 'etcd.service' >/dev/null || true
	deluser --system etcd || true
	rm -rf /var/lib/etcd || true
fi
"""


def run_script(folder: Path, **files: str) -> list[str]:
    """Return what the script finds among these package files. `server_postrm` names the file `server.postrm`."""
    others = {"cron.postinst": "systemctl restart cron\n", "etcd-client.list": "/usr/bin/etcdctl\n"}
    for name, text in (others | files).items():
        (folder / name.replace("_", ".")).write_text(text)
    words = sh(scripts.load("preflight/packages"), "/var/lib/etcd", swapped={"/var/lib/dpkg/info": folder})
    return subprocess.run(words, capture_output=True, text=True, check=True).stdout.splitlines()


@runs("preflight/packages")
def test_debian_package_is_detected_with_a_safe_removal_command(tmp_path: Path) -> None:
    (package,) = read_packages(
        cluster(), run_script(tmp_path, server_postinst=POSTINST, server_postrm=POSTRM)
    )
    assert package == Package("dpkg", "server", restarts=True, deletes=("the user etcd", "/var/lib/etcd"))
    assert "`sudo rm /var/lib/dpkg/info/server.p*`" in package.fix
    assert "`sudo apt-get purge server`" in package.fix


def test_removed_but_unpurged_package_is_detected(tmp_path: Path) -> None:
    """The purge is still to come: `apt autoremove --purge` may do it any day."""
    (package,) = read_packages(cluster(), run_script(tmp_path, server_postrm=POSTRM))
    assert not package.restarts
    assert str(package).endswith("purging it deletes the user etcd and /var/lib/etcd")


def test_host_without_an_etcd_package_reports_none(tmp_path: Path) -> None:
    assert run_script(tmp_path) == []


@pytest.mark.parametrize(
    # The inventory's paths and user, and which of them POSTRM would delete.
    ("paths", "user", "deletes"),
    [
        (Layout(data="/srv/etcd"), "kv", ()),
        (Layout(data="/var/lib/etcd/demo"), "kv", ("/var/lib/etcd/demo",)),
        (Layout(data="/var/lib/etcd-demo"), "etcd", ("the user etcd",)),
        (Layout(data="/srv/etcd", wal="/var/lib/etcd"), "etcd-2", ("/var/lib/etcd",)),
    ],
)
def test_purge_counts_only_for_the_paths_and_user_of_the_inventory(
    tmp_path: Path, paths: Layout, user: str, deletes: tuple[str, ...]
) -> None:
    spec = replace(cluster(), paths=paths, user=user)
    packages = read_packages(spec, run_script(tmp_path, server_postrm=POSTRM))
    assert [package.deletes for package in packages] == ([deletes] if deletes else [])


def test_rpm_package_is_detected_with_a_safe_removal_command() -> None:
    """These are Fedora's scripts and older ones, as `rpm -q --scripts` shows them. rpm has an option to skip them."""
    helper = "/usr/lib/systemd/systemd-update-helper mark-restart-system-units etcd.service || :"
    for line in (helper, "systemctl try-restart etcd.service >/dev/null 2>&1 || :"):
        (package,) = read_packages(
            cluster(), [f"rpm etcd {line}", "rpm etcd userdel etcd", "rpm etcd rm -rf /etc/etcd/*"]
        )
        assert package == Package("rpm", "etcd", restarts=True, deletes=("the user etcd", "/etc/etcd"))
        assert package.fix.startswith("`sudo rpm -e --noscripts etcd`")


def test_invalid_package_lines_are_ignored() -> None:
    # A valid line has the package manager, the package's name, and a line of the package's script.
    bad_name = "dpkg x;reboot systemctl restart etcd"
    unknown_manager = "apt etcd systemctl restart etcd"
    assert read_packages(cluster(), [bad_name, unknown_manager, "", "rpm"]) == ()
