"""A deploy is refused if a host's directories, unit or drop-ins do not suit etcd.

A *world* simulates the hosts n1 to n3: blank, or after a deploy. Each test changes the world or the state observed from
it. `plan` and `refuse_unsafe` raise `Refused`, whose `hosts` has the reason for each host. The *marker* is the file on
a host which says that its member has run, and in which cluster. The *guards* are the lines of the unit that write the
marker, and refuse a start with a marker but no data.
A `PathState` has a kind, a mode, an owner and a group. Its `foreign_entries` are files that no task creates.
"""

from dataclasses import replace
from pathlib import Path

import pytest

from etcdctl_remote.engine.rollout.checks.host_setup import data_directory_faults
from etcdctl_remote.engine.rollout.checks.safety import refuse_unsafe
from etcdctl_remote.engine.rollout.planner import plan
from etcdctl_remote.errors import Refused
from etcdctl_remote.observed.host.file_state import PathState
from etcdctl_remote.observed.host.unit_state import ClearedKey
from etcdctl_remote.observed.state import HostState
from tests.simulation.builders import blank_world, deployed_world, desired_cluster, with_host_fields
from tests.unit.engine.rollout.refusals import deploy_refusal


@pytest.mark.parametrize(
    ("path_state", "accepted"),
    [
        pytest.param(PathState("directory", 0o700, "etcd", "root"), True, id="etcd owns it"),
        pytest.param(PathState("directory", 0o2775, "root", "etcd"), True, id="its group may write"),
        pytest.param(PathState("directory", 0o1777, "root", "root"), True, id="all may write"),
        pytest.param(PathState("link", 0o777, "root", "root", target="/data/log"), True, id="a link"),
        pytest.param(PathState("directory", 0o755, "root", "root"), False, id="only root may write"),
        pytest.param(PathState("directory", 0o577, "etcd", "etcd"), False, id="its owner may not write"),
        pytest.param(PathState("file", 0o644, "etcd", "etcd"), False, id="a file"),
    ],
)
def test_log_directory_that_etcd_cannot_write_to_is_refused(
    tmp_path: Path, path_state: PathState, accepted: bool
) -> None:
    """etcd would not start, and we must not change that directory's owner."""
    world = deployed_world(desired_cluster(tmp_path))
    world.machines["n2"].paths["/var/log/kv"] = path_state
    desired = desired_cluster(tmp_path, settings="log-outputs: [stderr, /var/log/kv/etcd.log]")

    if accepted:
        refuse_unsafe(desired, world.observe())
        return
    with pytest.raises(Refused) as caught:
        refuse_unsafe(desired, world.observe())
    assert set(caught.value.hosts) == {"n2"}
    assert (
        f"etcd cannot create a log file in /var/log/kv ({path_state.owner}:{path_state.group} {path_state.mode:04o})"
        in caught.value.hosts["n2"]
    )


@pytest.mark.parametrize(
    ("path", "rights", "accepted"),
    [
        ("/etc/etcd", (0o755, "root", "root"), True),
        ("/etc/etcd", (0o750, "root", "etcd"), True),
        ("/etc/etcd/pki", (0o700, "root", "root"), False),
        ("/etc/etcd", (0o755, "etcd", "etcd"), False),
        ("/opt/etcd", (0o777, "root", "root"), False),
    ],
)
def test_shared_directory_with_unsuitable_permissions_is_refused(
    tmp_path: Path, path: str, rights: tuple[int, str, str], accepted: bool
) -> None:
    """A directory that has files of others keeps its permissions. etcd must be able to read it, but not to write."""
    desired = desired_cluster(tmp_path)
    path_state = PathState("directory", *rights, foreign_entries=("theirs",))
    deployed = deployed_world(desired)
    blank = blank_world(desired)
    for world in (deployed, blank):
        world.machines["n2"].paths[path] = path_state

    refuse_unsafe(desired, deployed.observe())  # a deployed host is never refused for this
    if accepted:
        refuse_unsafe(desired, blank.observe())
        return
    assert f"{path} holds other files (theirs)" in deploy_refusal(desired, blank).hosts["n2"]


@pytest.mark.parametrize("first_deploy", [True, False])
def test_refuses_a_drop_in_that_clears_the_guards(tmp_path: Path, first_deploy: bool) -> None:
    """Nothing would write or check the member's marker, so the member could start without its data."""
    desired = desired_cluster(tmp_path)
    state = (blank_world(desired) if first_deploy else deployed_world(desired)).observe()
    file = "/etc/systemd/system/etcd.service.d/mine.conf"
    state = with_host_fields(state, "n2", cleared_keys=(ClearedKey(file, "ExecStartPost"),))
    with pytest.raises(Refused) as caught:
        plan(desired, state)
    assert list(caught.value.hosts) == ["n2"]
    assert f"remove the empty setting {file}:ExecStartPost=" in caught.value.hosts["n2"]


@pytest.mark.parametrize("key", ["ExecStartPre", "EnvironmentFile"])
def test_refuses_a_drop_in_that_clears_a_key_needed_for_the_first_start(tmp_path: Path, key: str) -> None:
    desired = desired_cluster(tmp_path)
    state = blank_world(desired).observe()
    state = with_host_fields(state, "n2", cleared_keys=(ClearedKey("/mine.conf", key),))
    with pytest.raises(Refused) as caught:
        plan(desired, state)
    assert list(caught.value.hosts) == ["n2"]
    assert f"its first start: remove the empty setting /mine.conf:{key}=" in caught.value.hosts["n2"]


@pytest.mark.parametrize(
    ("key", "platform", "guards"),
    [
        ("ExecStartPre", {"systemd": 252}, False),
        ("ExecStartPre", {"systemd": 257}, True),
        ("ExecStartPre", {"systemd": 252, "selinux": True}, True),
        ("EnvironmentFile", {"systemd": 257}, False),
    ],
)
def test_cleared_unit_key_is_refused_only_if_it_guards_the_members_data(
    tmp_path: Path, key: str, platform: dict, guards: bool
) -> None:
    """With SELinux or a systemd after 252, a wiped member could be started again without `ExecStartPre`."""
    desired = desired_cluster(tmp_path)
    state = deployed_world(desired).observe()
    state = with_host_fields(state, "n2", **platform, cleared_keys=(ClearedKey("/mine.conf", key),))

    if guards:
        with pytest.raises(Refused) as caught:
            plan(desired, state)
        assert f"without its data; remove the empty setting /mine.conf:{key}=" in caught.value.hosts["n2"]
    else:
        # Nothing is refused, and at most n2 has something to do.
        assert {step.host for step in plan(desired, state).steps} <= {"n2"}


@pytest.mark.parametrize("first_deploy", [True, False])
def test_refuses_a_masked_unit(tmp_path: Path, first_deploy: bool) -> None:
    desired = desired_cluster(tmp_path)
    state = (blank_world(desired) if first_deploy else deployed_world(desired)).observe()
    unit = replace(state.hosts["n2"].unit, enabled="masked")
    masked = with_host_fields(state, "n2", unit=unit)
    with pytest.raises(Refused) as caught:
        plan(desired, masked)
    assert caught.value.hosts.keys() == {"n2"}
    assert "systemctl unmask etcd" in caught.value.hosts["n2"]


@pytest.mark.parametrize(
    ("user", "owner", "refused"),
    [("etcd", "etcd", False), ("etcd", "root", False), ("root", "etcd", False), ("etcd", "app", True)],
)
def test_a_shared_data_directory_never_passes_between_two_users(tmp_path, user, owner, refused):
    """The directory's `owner` has other files in it. It may go to etcd's `user` only if one of the two is root."""
    cluster = replace(desired_cluster(tmp_path).cluster, user=user)
    path_state = PathState("directory", 0o775, owner, owner, foreign_entries=("theirs",))
    # `PATH/.` is the directory itself, even if PATH is a link.
    host = HostState("n1", paths={f"{cluster.paths.data}/.": path_state})
    assert bool(list(data_directory_faults(cluster, host))) is refused
