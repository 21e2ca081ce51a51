"""Set up a revocation: a saved store, client certificates, and ports that refuse them."""

from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest

from etcdctl_remote.desired.inventory import reader
from etcdctl_remote.engine.rollout import apply, readiness
from etcdctl_remote.engine.rollout.desired_state import DesiredState
from etcdctl_remote.features.certificates import revocation_check
from etcdctl_remote.features.certificates.acceptance import Acceptance
from etcdctl_remote.features.certificates.issue import issue
from etcdctl_remote.features.certificates.revocation_targets import RevokeOptions, find_targets
from etcdctl_remote.pki.authority import Authority, Credential
from etcdctl_remote.pki.clients.applications import IssueOptions
from etcdctl_remote.pki.clients.issued import Issued
from etcdctl_remote.pki.generation import Generation
from etcdctl_remote.pki.store import Store
from tests.simulation.deployment import Deployment
from tests.simulation.prototypes import with_new_store

NOW = datetime(2026, 11, 21, 12, tzinfo=UTC)
INVENTORY = """
cluster: demo
version: "{version}"
nodes: {{n1: 10.0.0.1, n2: 10.0.0.2, n3: 10.0.0.3}}
{extra}
"""


def desired_with_store(tmp_path: Path, version: str = "3.6.14", extra: str = "") -> DesiredState:
    """Return the desired state of a cluster whose store has been saved."""
    cluster = reader.parse(INVENTORY.format(version=version, extra=extra), tmp_path / "inventory.yaml")
    store = Store.beside(cluster)
    with_new_store(("revocations", version, extra), tmp_path, lambda: store.save(store.prepare(cluster, NOW)))
    generation = store.load()
    assert generation is not None
    return DesiredState(cluster, generation, archives={})


def stored_generation(desired: DesiredState) -> Generation:
    generation = Store.beside(desired.cluster).load()
    assert generation is not None
    return generation


def issue_client(desired: DesiredState, name: str = "app") -> Issued:
    return issue(desired.cluster, IssueOptions(name), NOW).certificate


def revocation_targets(desired: DesiredState, options: RevokeOptions, now: datetime = NOW) -> Any:
    return find_targets(Store.beside(desired.cluster).root, stored_generation(desired), options, now)


def without_ca_key(desired: DesiredState) -> tuple[DesiredState, Authority]:
    """Return the desired state without the client CA's key, and that CA with its key."""
    generation = stored_generation(desired)
    ca = generation.authorities.client
    keyless = replace(
        generation.authorities, client=Authority(ca.certificate, key=None, key_file=ca.key_file)
    )
    return replace(desired, generation=replace(generation, authorities=keyless)), ca


def skip_host_checks(monkeypatch: pytest.MonkeyPatch) -> None:
    """Skip the checks on real hosts that come before a plan is carried out."""
    monkeypatch.setattr(readiness, "refuse_unready", lambda *_: None)
    monkeypatch.setattr(apply, "refuse_rejected_leaves", lambda *_: None)


def refuse_clients(monkeypatch: pytest.MonkeyPatch, deployment: Deployment) -> set[int]:
    """Have every port refuse all but the nodes' own certificates. The returned set collects the ports that refused one."""
    good = [credential.certificate_pem for credential in deployment.stored_certificates.credentials.values()]
    refusing_ports: set[int] = set()

    def probe(host: Any, address: str, port: int, credential: Credential, protocol: str) -> Acceptance:
        if credential.certificate_pem in good:
            return Acceptance(accepted=True, detail="answered")
        refusing_ports.add(port)
        return Acceptance(accepted=False, detail="closed")

    monkeypatch.setattr(revocation_check, "probe", probe)
    return refusing_ports
