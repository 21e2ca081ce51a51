"""The scripts that look for what stops a member."""

import os
import subprocess

import pytest

from etcdctl_remote import scripts
from etcdctl_remote.features.status.signal_rules import Kubelet
from etcdctl_remote.features.status.stop_signals import parse_kubelet
from tests.shells import runs, sh


@runs("status/diagnose/last_task")
def test_the_last_task_is_dated_by_its_last_command(tmp_path):
    busy = tmp_path / "busy"
    command = sh(scripts.load("status/diagnose/last_task"), busy)
    assert subprocess.check_output(command) == b""
    busy.touch()
    os.utime(busy, (5, 7))  # the times of access and of change
    assert subprocess.check_output(command) == b"7\n"


@runs("status/diagnose/kubelet")
@pytest.mark.parametrize(
    # kubelet's flag, a line of its journal, and the driver that counts: none if the container runtime decides.
    ("flag", "logged", "driver"),
    [
        ("", "", "cgroupfs"),
        ("--cgroup-driver=systemd", "", "systemd"),
        ("", "Using cgroup driver setting received from the CRI runtime", ""),
    ],
    ids=["file", "flag", "from the runtime"],
)
def test_the_cgroup_driver_of_kubelet_is_read_where_it_is_decided(tmp_path, flag, logged, driver):
    # kubelet is process 7. The last three files are fake programs.
    files = {
        "7/cmdline": f"kubelet\0--config\0{tmp_path}/config\0{flag}\0",
        "config": "cgroupDriver: cgroupfs\n",
        "kube-system_etcd-n1_1/etcd/12.log": "",
        "systemctl": '#!/bin/sh\n[ "$1" != show ] || echo 7',
        "journalctl": f"#!/bin/sh\necho {logged}",
        "containerd": "#!/bin/sh\necho SystemdCgroup = true",
    }
    for name, text in files.items():
        path = tmp_path / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        path.chmod(0o755)
    command = sh(
        scripts.load("status/diagnose/kubelet"), swapped={"/proc": tmp_path, "/var/log/pods": tmp_path}
    )
    printed = subprocess.check_output(command, env={"PATH": f"{tmp_path}:{os.environ['PATH']}"}, text=True)
    # The number of restarts is in the name 12.log.
    assert parse_kubelet(printed) == Kubelet(restarts=12, driver=driver, containerd_driver="systemd")
