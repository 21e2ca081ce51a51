"""Settings that crash etcd or lock clients out are found by a trial, before any member starts or stops.

The *trial* starts a temporary etcd with the new settings in /run/etcdctl-remote.trial, and connects to it.
Each refusal quotes the line of etcd's log that gives the reason.
"""

import pytest

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Lab, each
from tests import exit_codes
from tests.cluster import drive

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

RSA_SUITE = "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256"
NO_COMMON_SUITE = "no cipher suite supported by both"  # etcd's words
DEPLOY = ("deploy", "-y")
LIST_LEFTOVERS = r"""
ls -d /run/etcdctl-remote.trial /run/systemd/system/etcdctl-remote* 2>/dev/null
systemctl list-units --all --plain --no-legend 'etcdctl-remote*'
pgrep -a etcd || :
"""
PLANT_KILLED_TRIAL = """
mkdir -p /run/etcdctl-remote.trial/work/serves
mount -t tmpfs tmpfs /run/etcdctl-remote.trial/work
install -d -o etcd /run/etcdctl-remote.trial/work/serves/data
"""
"""Creates what a trial leaves behind if it was killed while its host was unreachable."""
# Writes a drop-in with the lines $1. If the unit fails, it also creates the file /alarmed.
DROPIN = r"""
mkdir -p /etc/systemd/system/etcd.service.d
printf '[Unit]\nOnFailure=alarm.service\n[Service]\n%s\n' "$1" >/etc/systemd/system/etcd.service.d/own.conf
printf '[Service]\nType=oneshot\nExecStart=/bin/touch /alarmed\n' >/etc/systemd/system/alarm.service
systemctl daemon-reload
"""


def test_fatal_settings_are_refused_before_any_member_starts_or_stops(lab3: Lab) -> None:
    # The hosts are not clean: the user etcd exists with another group, and a killed trial has left its files.
    each(lab3.nodes, lambda node: execute(node, "useradd -r -g nogroup -s /usr/sbin/nologin etcd"))
    each(lab3.nodes, lambda node: execute(node, PLANT_KILLED_TRIAL))

    # Cipher suites that HTTP/2 forbids.
    drive.edit(lab3, pki="{key: ecdsa-p256}")  # by default, the key type would follow the suites
    drive.edit(lab3, settings="{cipher-suites: [TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384]}")
    assert_refused(lab3, "AES_128_GCM_SHA256")

    # An RSA suite, but ECDSA keys.
    drive.edit(lab3, settings=f"{{cipher-suites: [{RSA_SUITE}], tls-max-version: TLS1.2}}")
    assert_refused(lab3, NO_COMMON_SUITE)

    # Allowed names that no peer certificate has.
    drive.edit(lab3, settings="{peer-cert-allowed-cn: [a, b]}")
    assert_refused(lab3, "certificate authentication failed")  # etcd's words

    # A sandbox that hides the certificates.
    drive.edit(lab3, settings="{}", service="{InaccessiblePaths: /etc/etcd/pki}")
    assert_refused(lab3, "permission denied")

    # Sound settings.
    drive.edit(lab3, service="{}")
    drive.deploy(lab3)
    for node in lab3.nodes:
        # The user etcd existed before with another group, which it keeps. The data still gets the group etcd.
        assert execute(node, "id -gn etcd; stat -c %G /var/lib/etcd").split() == ["nogroup", "etcd"]
    check_trials_beside_members(lab3)


def assert_refused(lab: Lab, reason: str) -> None:
    """Assert that the deploy is refused for every node, no etcd runs, and nothing of the trial is left."""
    done = drive.ends(lab, exit_codes.REFUSED, *DEPLOY)
    for node in lab.nodes:
        assert reason in done.hosts[node.name], done
        assert execute(node, LIST_LEFTOVERS) == ""
        assert execute(node, "ls -A /var/lib/etcd") == ""


def check_trials_beside_members(lab: Lab) -> None:
    """A trial beside running members stops none and changes no file. It skips the operator's commands around a start."""
    first = lab.nodes[0]
    with drive.assert_untouched(lab, but="/var/lib/etcd"):
        drive.edit(lab, settings=f"{{cipher-suites: [{RSA_SUITE}], tls-max-version: TLS1.2}}")
        drive.ends(lab, exit_codes.REFUSED, *DEPLOY, naming=[NO_COMMON_SUITE])
        drive.edit(lab, settings="{snapshot-count: 7777}", service="{SystemCallFilter: '~fdatasync'}")
        assert drive.ends(lab, exit_codes.REFUSED, *DEPLOY).hosts.keys() == {"n1", "n2", "n3"}

    # A drop-in with the operator's own commands: first with a fatal sandbox, then without.
    drive.edit(lab, settings="{tls-max-version: TLS1.2}", service="{}")
    execute(
        first, DROPIN, "ExecStartPre=/bin/sh -c 'echo started >>/tmp/hook'\nInaccessiblePaths=/etc/etcd/pki"
    )
    with drive.assert_untouched(lab, but="/var/lib/etcd"):
        assert drive.ends(lab, exit_codes.REFUSED, *DEPLOY).hosts.keys() == {"n1"}
        # The failed trial did not trigger `OnFailure`.
        assert execute(first, "ls /alarmed 2>/dev/null || :") == ""
    execute(first, DROPIN, "ExecStartPre=+/bin/sh -c 'echo started >>/hook'")
    drive.deploy(lab)
    assert execute(first, "cat /hook") == "started\n"  # once: by the real start, and not by the trial
    drive.assert_converged(lab)

    # The running members speak at most TLS 1.2.
    with drive.assert_untouched(lab, but="/var/lib/etcd"):
        drive.edit(lab, settings="{tls-min-version: TLS1.3}")
        drive.ends(lab, exit_codes.REFUSED, *DEPLOY, naming=["protocol version"])
