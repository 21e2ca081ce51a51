"""Errors and warnings about the archive of a release that no host has yet.

An archive is etcd's release tarball. It comes from a mirror, or from the local file that `release.archive` names.
"""

from pathlib import Path

import pytest

from etcdctl_remote.desired.inventory.model import ClusterSpec, NodeSpec, ReleaseSpec, Version
from etcdctl_remote.engine.rollout.apply import acquire_all_archives, acquire_archives
from etcdctl_remote.engine.session.session import Session
from etcdctl_remote.engine.session.user_interface import UserInterface
from etcdctl_remote.errors import UsageError
from etcdctl_remote.features.releases import upgrade_path
from etcdctl_remote.observed.state import ClusterState, HostState
from etcdctl_remote.remote.fleet import Fleet

NEW = Version(3, 6, 99)  # a patch that does not exist
STATE = ClusterState({"n1": HostState("n1", arch="amd64")})


def session(release: ReleaseSpec, messages: list[str]) -> Session:
    """Return a session without hosts, which appends what it tells the operator to `messages`."""
    cluster = ClusterSpec("demo", NEW, (NodeSpec("n1", "h1"),), Path("i.yaml"), release=release)
    return Session(cluster, Fleet({}), journal=None, ui=UserInterface(messages.append))


def test_a_release_that_is_not_there_is_refused_in_a_dry_run(tmp_path: Path) -> None:
    nowhere = ReleaseSpec(archive=f"{tmp_path}/etcd-v{{version}}-linux-{{arch}}.tar.gz")
    with pytest.raises(UsageError, match=r"there is no such archive \(etcd 3\.6\.99, amd64\)"):
        acquire_archives(session(nowhere, messages=[]), NEW, STATE, dry_run=True)


@pytest.mark.parametrize("dry_run", [True, False])
def test_all_missing_archives_are_named_at_once(tmp_path: Path, dry_run: bool) -> None:
    nowhere = ReleaseSpec(archive=f"{tmp_path}/etcd-v{{version}}-linux-{{arch}}.tar.gz")
    running = dict.fromkeys(("n1", "n2"), Version(3, 5, 30))
    # The upgrade needs two releases: 3.5.37 on the way, and then 3.6.18.
    stops = upgrade_path.find_upgrade_path(running, Version(3, 6, 18))
    state = ClusterState({"n1": HostState("n1", arch="amd64"), "n2": HostState("n2", arch="arm64")})
    reasons_for_stops = upgrade_path.intermediates(running, stops)

    with pytest.raises(UsageError) as caught:
        acquire_all_archives(session(nowhere, messages=[]), stops, state, dry_run, reasons_for_stops)

    message = caught.value.message
    assert message.startswith(
        "intermediate version 3.5.37 is required because every member must run 3.5.32 or newer before"
    )
    archives = [f"etcd-v{stop}-linux-{arch}" for stop in stops for arch in ("amd64", "arm64")]
    assert [archive in message for archive in archives] == [True] * 4  # two versions, two architectures
    assert caught.value.hint.count("put the archive there") == 1


def test_unreachable_mirror_is_only_reported_in_a_dry_run(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The dry run goes on, because its plan is still worth showing. Nothing listens on port 1."""
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    messages: list[str] = []
    assert acquire_archives(session(ReleaseSpec("https://127.0.0.1:1"), messages), NEW, STATE, dry_run=True)
    assert messages[0].startswith("could not check whether etcd 3.6.99 is available: https://127.0.0.1:1/")
