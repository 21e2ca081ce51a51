"""A revocation checks the nodes' actual state, and the lists that they use."""

from __future__ import annotations

import shutil
from collections.abc import Callable
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest

from etcdctl_remote.errors import Refused, UsageError
from etcdctl_remote.operations.certificates.issue import issue
from etcdctl_remote.operations.certificates.revocation_targets import RevokeOptions
from etcdctl_remote.operations.certificates.revoke import KNOWN_THERE, OPEN, RESTARTS, UNKNOWN, revoke
from etcdctl_remote.operations.deploy.deploy import deploy
from etcdctl_remote.pki import crl
from etcdctl_remote.pki.authority import Authority
from etcdctl_remote.pki.clients.applications import IssueOptions
from etcdctl_remote.pki.crl import Revocations, Revoked
from etcdctl_remote.plan.step import Plan
from tests.simulation.consent import unattended_consent
from tests.simulation.deployment import Deployment, change_pki_file, new_deployment
from tests.unit.operations.certificates.revocations import refuse_clients, skip_host_checks

UNHEARD = "7F935E19AABBCCDDEEFF0011"


def planned(deployment: Deployment, serial: str = UNHEARD) -> Plan:
    return revoke(
        deployment.session(), unattended_consent(deployment.shown, dry_run=True), RevokeOptions(serial=serial)
    )


def test_unknown_serial_is_revoked_if_no_other_changes_are_pending(tmp_path: Path) -> None:
    found = new_deployment(tmp_path)
    todo = planned(found)
    assert set(todo.hosts) == {"n1", "n2", "n3"}
    assert todo.notes[0] == UNKNOWN
    assert todo.notes[-2:] == (RESTARTS, OPEN)
    assert not [note for note in todo.notes if "also includes the changes of `deploy`" in note]


def test_unknown_serial_is_refused_while_nodes_differ_from_the_store(tmp_path: Path) -> None:
    found = new_deployment(tmp_path)
    change_pki_file(found.world, "n2", "ca.crt", sha256="0" * 64)
    with pytest.raises(Refused, match="may still use the certificate"):
        planned(found)


def ship(deployment: Deployment, *serials: str, port: crl.Port = "client") -> None:
    """Revoke these bare serials for one port, and install the list on all nodes."""
    held = deployment.held
    now = datetime.now(UTC)
    new = [Revoked(serial, "", now, None, (port,)) for serial in serials]
    signers: dict[crl.Port, Authority] = {"client": held.authorities.client, "peer": held.authorities.peer}
    lists = crl.revoke(held.revocations, new, signers, now)
    deployment.store.save(replace(held, revocations=lists, issued=("revoked",)))
    deployment.deploy()


def behind(deployment: Deployment) -> Path:
    """Revoke `abc` and `def` on the nodes, with a store that knows only the first. Return the newer list's path."""
    ship(deployment, "abc")
    root = deployment.store.root
    kept = deployment.store.root.with_name("kept")
    shutil.copytree(root, kept, symlinks=True)
    ship(deployment, "def")
    newer = root.with_name("newer.crl")
    newer.write_bytes(deployment.held.revocations.files["ca.crl"])
    shutil.rmtree(root)
    kept.rename(root)
    return newer


def deployed(deployment: Deployment) -> Plan:
    return deploy(deployment.session(), unattended_consent(deployment.shown, dry_run=True))


@pytest.mark.parametrize(
    "task",
    [
        deployed,
        planned,
        lambda found: found.rotate(dry_run=True),
        lambda found: found.replace_ca(dry_run=True),
    ],
    ids=["deploy", "revoke", "rotate", "replace the CA"],
)
def test_installing_an_older_revocation_list_is_refused(
    tmp_path: Path, task: Callable[[Deployment], Any]
) -> None:
    found = new_deployment(tmp_path)
    behind(found)
    found.world.done.clear()
    with pytest.raises(Refused, match="would be accepted again") as caught:
        task(found)
    assert caught.value.hosts == dict.fromkeys(("n1", "n2", "n3"), "ca.crl revokes def")
    assert "copy ca.crl from a node (/etc/etcd/pki/current)" in caught.value.hint
    assert "certs.revoke --serial def --crl ca.crl`" in caught.value.hint
    assert found.world.done == []


def test_revocation_list_copied_from_a_node_can_be_imported(tmp_path: Path) -> None:
    found = new_deployment(tmp_path)
    newer = behind(found)
    agreed = unattended_consent(found.shown, dry_run=True)
    todo = revoke(found.session(), agreed, RevokeOptions(serial="def", crl=str(newer)))
    assert "certificate (serial def)" in todo.title


@pytest.mark.parametrize("serial", ["def", "abc"])
def test_imported_list_is_saved_even_if_the_nodes_already_have_it(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, serial: str
) -> None:
    found = new_deployment(tmp_path)
    newer = behind(found)
    ports = refuse_clients(monkeypatch, found)
    wanted = RevokeOptions(serial=serial, crl=str(newer))
    agreed = unattended_consent(found.shown, dry_run=True)
    assert KNOWN_THERE in revoke(found.session(), agreed, wanted).notes
    assert found.held.revocations.serials == {"abc"}, "a dry run takes nothing in"
    assert not revoke(found.session(), unattended_consent(found.shown), wanted)
    assert found.held.revocations.serials == {"abc", "def"}
    assert not deployed(found)
    assert not revoke(found.session(), unattended_consent(found.shown), RevokeOptions(serial="def"))
    assert ports == {2379}, "no list of peers holds it"


def test_revocation_that_nodes_already_enforce_is_saved_in_the_store(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    found = new_deployment(tmp_path)
    serial = issue(found.cluster, IssueOptions("app"), datetime.now(UTC)).certificate.leaf.serial
    ship(found, "abc")
    root = found.store.root
    kept = found.store.root.with_name("kept")
    shutil.copytree(root, kept, symlinks=True)
    ship(found, serial)
    shutil.rmtree(root)
    kept.rename(root)
    skip_host_checks(monkeypatch)
    refuse_clients(monkeypatch, found)
    assert set(revoke(found.session(), unattended_consent(found.shown), RevokeOptions("app")).hosts) == {
        "n1",
        "n2",
        "n3",
    }
    assert found.held.revocations.serials == {"abc", serial}
    assert not deployed(found)


def test_revoke_with_an_outdated_store_advises_importing_a_nodes_list(tmp_path: Path) -> None:
    """A `deploy` first would be refused for the same reason."""
    found = new_deployment(tmp_path)
    behind(found)
    with pytest.raises(Refused, match="would be accepted again") as caught:
        planned(found, "def")
    assert "certs.revoke --serial def --crl ca.crl`" in caught.value.hint


def test_store_missing_both_revocation_lists_must_import_both(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    found = new_deployment(tmp_path)
    kept = found.store.root.with_name("kept")
    shutil.copytree(found.store.root, kept, symlinks=True)
    ship(found, "abc", "def")
    ship(found, "77", port="peer")
    lists = {name: tmp_path / name for name in crl.FILES.values()}
    for name, path in lists.items():
        path.write_bytes(found.held.revocations.files[name])
    shutil.rmtree(found.store.root)
    kept.rename(found.store.root)
    with pytest.raises(Refused) as caught:
        deployed(found)
    assert "`certs.revoke --serial 77 --crl ca.crl,peer-ca.crl` to import" in caught.value.hint
    ports = refuse_clients(monkeypatch, found)
    one = RevokeOptions(serial="abc", crl=str(lists["ca.crl"]))
    with pytest.raises(Refused, match="older than a revocation") as caught:
        revoke(found.session(), unattended_consent(found.shown), one)
    assert "`certs.revoke --serial 77 --crl ca.crl,peer-ca.crl` to import" in caught.value.hint
    both = RevokeOptions(serial="77", crl=",".join(map(str, lists.values())))
    assert not revoke(found.session(), unattended_consent(found.shown), both)
    assert {(entry.serial, entry.ports) for entry in found.held.revocations.entries} == {
        ("abc", ("client",)),
        ("def", ("client",)),
        ("77", ("peer",)),
    }
    assert ports == {2380}
    assert not deployed(found)


def test_revoking_an_unknown_serial_requires_the_cluster_name(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The serial may be mistyped, so --yes is not enough. Once it is revoked, it counts as known."""
    found = new_deployment(tmp_path)
    skip_host_checks(monkeypatch)
    refuse_clients(monkeypatch, found)
    found.world.done.clear()
    for given, said in (
        ("", "there is nobody to ask"),
        ("other", "--confirm other is not the cluster's name"),
    ):
        with pytest.raises(UsageError, match=said):
            revoke(
                found.session(), unattended_consent(found.shown, confirm=given), RevokeOptions(serial=UNHEARD)
            )
    assert found.world.done == []
    assert found.held.revocations.serials == frozenset()
    assert UNKNOWN in found.shown[-1].notes
    assert revoke(
        found.session(), unattended_consent(found.shown, confirm="demo"), RevokeOptions(serial=UNHEARD)
    )
    assert found.held.revocations.serials == {UNHEARD.lower()}
    assert not revoke(found.session(), unattended_consent(found.shown), RevokeOptions(serial=UNHEARD))


def test_deploy_replaces_an_unreadable_revocation_list(tmp_path: Path) -> None:
    """An unreadable list locks every client out, so the deploy repairs it instead of refusing."""
    found = new_deployment(tmp_path)
    ship(found, "abc")
    change_pki_file(found.world, "n2", "ca.crl", sha256="0" * 64, content=b"garbage")
    assert deployed(found).hosts == ("n2",)


def test_expired_certificates_may_be_dropped_from_the_revocation_list() -> None:
    now = datetime(2026, 11, 21, tzinfo=UTC)
    ca = Authority.create("demo", "ecdsa-p256", 900, now)
    short = Revoked("abc", "app", now, now + timedelta(days=1), ("client",))
    older = crl.revoke(Revocations(), [short], {"client": ca}, now)
    later = crl.revoke(
        older, [Revoked("def", "", now, None, ("client",))], {"client": ca}, now + timedelta(days=2)
    )
    assert crl.parse_serials(later.files["ca.crl"]) == {"def"}
    assert later.forgotten("client", crl.parse_serials(older.files["ca.crl"])) == frozenset()
    assert later.forgotten("peer", crl.parse_serials(older.files["ca.crl"])) == {"abc"}
    assert older.forgotten("client", crl.parse_serials(later.files["ca.crl"])) == {"def"}
