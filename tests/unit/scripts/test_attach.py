"""The scripts that read a member which we do not manage."""

from __future__ import annotations

import base64
import os
import subprocess

from etcdctl_remote import scripts
from etcdctl_remote.observed.host_answer import parse
from etcdctl_remote.observed.state import Data
from etcdctl_remote.operations.attach.candidates import candidates
from tests.shells import runs, sh

PUBLIC = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"


def printed(name, *args, swapped=None, programs=""):
    env = {"PATH": f"{programs}:{os.environ['PATH']}".lstrip(":")}
    return subprocess.run(
        sh(scripts.load(name), *args, swapped=swapped), env=env, capture_output=True, text=True, check=True
    ).stdout


def program(path, text):
    path.write_text(f"#!/bin/sh\n{text}\n")
    path.chmod(0o755)
    return path


@runs("attach/read")
def test_only_the_certificates_of_a_file_leave_the_host(tmp_path):
    (tmp_path / "ca.pem").write_text(f"secret\n{PUBLIC}secret\n")
    lines = printed(
        "attach/read", os.getuid(), "certificates", tmp_path / "none", tmp_path / "ca.pem"
    ).splitlines()
    assert [base64.b64decode(line).decode() for line in lines] == ["", PUBLIC]


@runs("attach/find")
def test_a_stopped_unit_is_found_and_a_stopped_docker_is_not_asked(tmp_path):
    (tmp_path / "store.service").write_text("ExecStart=/opt/etcd --name a\n")
    show = "echo Id=store.service; echo MainPID=0; echo 'ExecStart={ argv[]=/opt/etcd --name a ; ignore_errors=no }'"
    show += """; echo 'Environment=ETCD_ROOT_PASSWORD=hidden "AWS_SECRET_KEY=also hidden" ETCD_DATA_DIR=/d'"""
    program(tmp_path / "systemctl", f'[ "$1" = show ] || exit 3; {show}')
    program(tmp_path / "docker", f"touch {tmp_path}/asked")
    swapped = dict.fromkeys(("/lib/systemd/system", "/proc", "/var/lib/containers"), tmp_path)
    output = printed("attach/find", tmp_path, swapped=swapped, programs=tmp_path)
    assert b"hidden" not in base64.b64decode(output.partition("show=")[2])
    (found,) = candidates(output)
    assert (str(found.runner), found.program, found.flags) == (
        "store.service",
        "/opt/etcd",
        {"name": "a", "data-dir": "/d"},
    )
    assert not (tmp_path / "asked").exists()


@runs("attach/host")
def test_a_log_directory_may_have_any_name(tmp_path):
    (tmp_path / "log").mkdir()
    (tmp_path / "log/1-1.wal").write_text("records")
    program(tmp_path / "systemctl", ":")
    seen = parse("n1", printed("attach/host", "", tmp_path, tmp_path / "log", 0, programs=tmp_path))
    assert (seen.data, seen.unit.running) == (Data.MEMBER, False)


@runs("attach/pod_log")
def test_the_log_of_a_pod_reaches_back_beyond_its_last_start(tmp_path):
    folder = tmp_path / "kube-system_etcd-n1_1/etcd"
    folder.mkdir(parents=True)
    for at, (name, text) in enumerate({"9.log": "a\nb\n", "9.log.1.gz": "packed\n", "10.log": "c\n"}.items()):
        (folder / name).write_text(text)
        os.utime(folder / name, (at, at))
    assert printed("attach/pod_log", 2, "", swapped={"/var/log/pods": tmp_path}) == "b\nc\n"


@runs("attach/container_log")
def test_the_log_of_a_container_includes_its_standard_error(tmp_path):
    engine = program(tmp_path / "docker", 'echo "$@" >&2')
    assert printed("attach/container_log", 5, "", engine, "store") == "logs --timestamps --tail 5 store\n"


@runs("attach/version")
def test_a_binary_is_asked_for_its_version_but_a_script_is_not_run(tmp_path):
    assert "version" in printed("attach/version", os.getuid(), "/bin/bash")
    assert printed("attach/version", os.getuid(), program(tmp_path / "etcd", "echo started")) == ""


@runs("lock/check")
def test_a_change_through_the_api_is_held_back_once_the_time_of_its_gate_is_up():
    guarded = scripts.joined(scripts.load("lock/due"), scripts.load("lock/check"))
    assert printed("lock/check") == ""
    assert subprocess.run(sh(guarded, 0, ""), check=False).returncode == 79
