"""Fixtures: a cluster of three with its certificate store, and variants with external CAs."""

import shutil
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from etcdctl_remote.desired.inventory.model import ClusterSpec, ExternalSpec, PkiSpec, Version
from etcdctl_remote.pki.store import Store
from tests.simulation.prototypes import built_once
from tests.unit.memory_folders import in_memory

from . import openssl
from .external_ca import with_sign_commands
from .stores import NODES, NOW


@pytest.fixture
def tmp_path(tmp_path: Path) -> Iterator[Path]:
    """Keep the files in memory, because these tests save hundreds of stores."""
    with in_memory(tmp_path) as folder:
        yield folder


@pytest.fixture
def cluster(tmp_path: Path) -> ClusterSpec:
    return ClusterSpec("demo", Version(3, 6, 14), NODES, tmp_path / "inventory.yaml")


@pytest.fixture
def store(cluster: ClusterSpec) -> Store:
    """A store that holds its first generation."""
    store = Store.beside(cluster)
    recipe = repr(replace(cluster, source=Path()))
    built_once(recipe, store.root.parent, lambda: store.save(store.prepare(cluster, NOW)))
    return store


@pytest.fixture(scope="session")
def made_cas(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A folder with the files of the CAs below. Each test gets a copy, because openssl is slow to start."""
    folder = tmp_path_factory.mktemp("cas")
    openssl.intermediate(openssl.root(folder, "root"), folder, "signer", kind="rsa")
    openssl.root(folder, "peer-root")
    return folder


@pytest.fixture
def cas(made_cas: Path, tmp_path: Path) -> Path:
    return shutil.copytree(made_cas, tmp_path, dirs_exist_ok=True)


@pytest.fixture
def ca(cas: Path) -> openssl.CaFiles:
    """An intermediate under a root."""
    return openssl.CaFiles(cas / "signer.crt", cas / "signer.key", cas / "signer-chain.crt")


@pytest.fixture
def peer_ca(cas: Path) -> openssl.CaFiles:
    return openssl.CaFiles(cas / "peer-root.crt", cas / "peer-root.key", cas / "peer-root.crt")


@pytest.fixture
def folder_cluster(cluster: ClusterSpec, ca: openssl.CaFiles, peer_ca: openssl.CaFiles) -> ClusterSpec:
    """Return a cluster with two external CAs, which get their requests through a folder."""
    root = ca.certificate.with_name("root.crt")
    place = cluster.source.parent / "certs/demo/requests"
    return replace(
        cluster, pki=PkiSpec(external=ExternalSpec(trust=root, peer_trust=peer_ca.certificate, folder=place))
    )


@pytest.fixture
def command_cluster(
    cluster: ClusterSpec, ca: openssl.CaFiles, peer_ca: openssl.CaFiles, tmp_path: Path
) -> ClusterSpec:
    """Return a cluster with two external CAs, which sign through commands."""
    return with_sign_commands(
        cluster, ca, peer_ca, openssl.command(ca, tmp_path), openssl.command(peer_ca, tmp_path)
    )
