"""Fixtures for tests on the simulated cluster, whose hosts and certificates are all in memory."""

import itertools
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from etcdctl_remote.engine.rollout.trials import new_certificates
from etcdctl_remote.features.backups import first_backup
from etcdctl_remote.features.releases import downgrade, restarts, upgrade
from etcdctl_remote.plan import execute
from tests.simulation import releases
from tests.simulation.deployment import Deployment, new_deployment, simulated_handshake
from tests.simulation.releases import release_deployment
from tests.simulation.settling import skip_settling
from tests.simulation.shortcuts import take_shortcuts
from tests.unit.memory_folders import in_memory


@pytest.fixture(autouse=True)
def no_waiting(monkeypatch: pytest.MonkeyPatch) -> None:
    """Skip the waits for the cluster to settle, because a fake's answer does not change with time."""
    monkeypatch.setattr(execute, "SETTLE", 0.0)
    skip_settling(monkeypatch)


@pytest.fixture
def tmp_path(tmp_path: Path) -> Iterator[Path]:
    """Keep the test's files in memory, which is faster than a disk."""
    with in_memory(tmp_path) as folder:
        yield folder


@pytest.fixture
def make_deployment(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Callable[..., Deployment]:
    """Return a factory of deployments whose TLS handshakes happen in the world."""
    take_shortcuts(monkeypatch)
    numbers = itertools.count()

    def build(size: int = 3, **options: Any) -> Deployment:
        folder = tmp_path / f"deployment-{next(numbers)}"
        folder.mkdir()
        deployment = new_deployment(folder, size, **options)
        monkeypatch.setattr(new_certificates, "request_port", simulated_handshake(deployment.world))
        return deployment

    return build


@pytest.fixture
def deploy_release(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Callable[..., Deployment]:
    """Return a factory of deployments with a given version of etcd, without waits or downloads."""
    for module in (upgrade, downgrade):
        monkeypatch.setattr(module, "acquire_all_archives", releases.fake_archives)
    monkeypatch.setattr(first_backup, "backup", releases.fake_backup)
    monkeypatch.setattr(restarts, "AGREEMENT", 0.0)
    take_shortcuts(monkeypatch)
    numbers = itertools.count()

    def build(version: str, **options: object) -> Deployment:
        folder = tmp_path / str(next(numbers))
        folder.mkdir()
        return release_deployment(folder, version, **options)  # type: ignore[arg-type]

    return build
