"""A simulated cluster with Kubernetes."""

import pytest

from tests.simulation.kubernetes import add_kubernetes


@pytest.fixture
def kube(make_deployment, monkeypatch, tmp_path):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    return add_kubernetes(make_deployment(size=1), monkeypatch)
