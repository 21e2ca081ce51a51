"""A member that answers is still not sound if systemd does not run it, or is about to stop it."""

import subprocess
from dataclasses import replace
from pathlib import Path

import pytest

from etcdctl_remote import scripts
from etcdctl_remote.features.deploy.start_stop import plan_start
from etcdctl_remote.features.status import report
from etcdctl_remote.observed.host.answer import parse
from etcdctl_remote.plan import conditions
from etcdctl_remote.plan.quorum_gate import Act, Intent, may
from tests.shells import sh
from tests.simulation.builders import deployed_world, desired_cluster
from tests.waiting import until


@pytest.mark.parametrize(("timeout", "is_doomed"), [("1min 30s", True), ("infinity", False)])
def test_a_start_that_systemd_still_waits_for_is_not_done(tmp_path, timeout, is_doomed):
    desired = desired_cluster(tmp_path)
    state = deployed_world(desired).observe()
    shown = parse("n2", f"@@unit\nTimeoutStartUSec={timeout}\n").unit
    host = state.hosts["n2"]
    unit = replace(host.unit, active="activating", sub="start", start_timeout=shown.start_timeout)
    state = replace(state, hosts={**state.hosts, "n2": replace(host, unit=unit)})

    status = report.status(desired.cluster, state, cert_days={})
    assert status.state == ("degraded" if is_doomed else "healthy")
    assert ["NotifyAccess=all" in line for line in status.advice] == [True] * is_doomed
    assert bool(conditions.all_serve(["n2"])(state)) is is_doomed
    assert plan_start(desired.cluster, state, desired.generation).incomplete is is_doomed
    assert bool(may([Intent(Act.RESTART, "n1")], state).refusals) is is_doomed
    assert not may([Intent(Act.RESTART, "n2")], state).refusals


def test_no_data_is_moved_from_under_a_stray_etcd(tmp_path):
    desired = desired_cluster(tmp_path)
    world = deployed_world(desired)
    world.stop("n2")
    state = world.observe()
    assert not conditions.none_runs(["n2"])(state)
    host = state.hosts["n2"]
    state = replace(
        state, hosts={**state.hosts, "n2": replace(host, unit=replace(host.unit, stray="process 7"))}
    )
    assert conditions.none_runs(["n2"])(state) == "n2: etcd is running"


@pytest.fixture
def holder(tmp_path):
    """Yield the id of a process named etcd, which has the database in `tmp_path` open."""
    database = tmp_path / "member/snap/db"
    database.parent.mkdir(parents=True)
    database.touch()
    (tmp_path / "etcd").symlink_to("/bin/sh")
    words = [tmp_path / "etcd", "-c", 'exec 7<"$0"; read -r _', database]
    with subprocess.Popen(words, stdin=subprocess.PIPE) as process:
        until(Path(f"/proc/{process.pid}/fd/7").exists)
        yield process.pid


def observe(folder, main_pid):
    """Observe a host whose unit has this main process."""
    systemctl = folder / "systemctl"
    systemctl.write_text(f"#!/bin/sh\nprintf '%s\\n' Type=simple MainPID={main_pid} Id=store.service\n")
    systemctl.chmod(0o755)
    words = sh(scripts.load("attach/host"), "store.service", folder, "", main_pid)
    environment = {"PATH": f"{folder}:/usr/bin:/bin"}
    done = subprocess.run(words, env=environment, capture_output=True, text=True, check=True)
    return parse("n1", done.stdout)


def stray_seen(folder, main_pid):
    return observe(folder, main_pid).unit.stray


def test_a_deleted_database_shows_in_the_open_files_also_once_another_is_in_its_place(tmp_path, holder):
    database = tmp_path / "member/snap/db"
    assert not observe(tmp_path, holder).next_start.database_deleted
    database.unlink()
    assert observe(tmp_path, holder).next_start.database_deleted
    database.touch()
    assert observe(tmp_path, holder).next_start.database_deleted


def test_only_a_process_that_the_unit_has_not_started_is_a_stray(tmp_path, holder):
    parent = Path(f"/proc/{holder}/stat").read_text().split()[3]
    assert stray_seen(tmp_path, main_pid=0).startswith(f"process {holder}")
    assert stray_seen(tmp_path, main_pid=holder) == ""
    assert stray_seen(tmp_path, main_pid=parent) == ""
