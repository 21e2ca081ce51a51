"""A revocation looks at the certificates and revocation lists that the nodes really have.

A `deployment` is a simulated cluster with a real certificate store. `ca.crl` is the revocation list of the client port,
2379, and `peer-ca.crl` that of the peer port, 2380. `abc`, `def` and `77` are serial numbers in hex. A plan without steps
is false.

`refuse_clients` fakes the final check that members refuse a revoked certificate, and returns the set of the ports that it
has tried.
"""

import shutil
from collections.abc import Callable
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest

from etcdctl_remote.errors import Refused, UsageError
from etcdctl_remote.features.certificates.issue import issue
from etcdctl_remote.features.certificates.revocation_targets import RevokeOptions
from etcdctl_remote.features.certificates.revoke import KNOWN_THERE, RESTARTS, UNKNOWN, revoke
from etcdctl_remote.features.deploy.deploy import deploy
from etcdctl_remote.pki import crl
from etcdctl_remote.pki.authority import Authority
from etcdctl_remote.pki.clients.applications import IssueOptions
from etcdctl_remote.pki.crl import Revocations, Revoked
from etcdctl_remote.plan.step import Plan
from tests.simulation.consent import unattended_consent
from tests.simulation.deployment import Deployment, change_pki_file, new_deployment
from tests.unit.features.certificates.revocations import refuse_clients, skip_host_checks

UNKNOWN_SERIAL = "7F935E19AABBCCDDEEFF0011"


def plan_revocation(deployment: Deployment, serial: str = UNKNOWN_SERIAL) -> Plan:
    return revoke(
        deployment.session(), unattended_consent(deployment.shown, dry_run=True), RevokeOptions(serial=serial)
    )


def test_unknown_serial_is_revoked_if_no_other_changes_are_pending(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    skip_host_checks(monkeypatch)
    deployment = new_deployment(tmp_path)
    plan = plan_revocation(deployment)
    assert set(plan.hosts) == {"n1", "n2", "n3"}
    assert plan.note_texts[0] == UNKNOWN  # the note that no certificate with this serial is known
    assert plan.note_texts[-1] == RESTARTS
    assert not [note for note in plan.note_texts if "also includes the changes of `deploy`" in note]


def test_unknown_serial_is_refused_while_nodes_differ_from_the_store(tmp_path: Path) -> None:
    deployment = new_deployment(tmp_path)
    change_pki_file(deployment.world, "n2", "ca.crt", sha256="0" * 64)
    with pytest.raises(Refused, match="may still use the certificate"):
        plan_revocation(deployment)


def install_revocations(deployment: Deployment, *serials: str, port: crl.Port = "client") -> None:
    """Revoke these bare serials for one port, and install the list on all nodes."""
    generation = deployment.stored_certificates
    now = datetime.now(UTC)
    new = [Revoked(serial, name="", when=now, until=None, ports=(port,)) for serial in serials]
    signers: dict[crl.Port, Authority] = {
        "client": generation.authorities.client,
        "peer": generation.authorities.peer,
    }
    lists = crl.revoke(generation.revocations, new, signers, now)
    deployment.store.save(replace(generation, revocations=lists, unsaved_changes=("revoked",)))
    deployment.deploy()


def make_store_outdated(deployment: Deployment) -> Path:
    """Revoke `abc` and `def` on the nodes, with a store that knows only the first. Return the newer list's path."""
    install_revocations(deployment, "abc")
    root = deployment.store.root
    old_store = deployment.store.root.with_name("kept")
    shutil.copytree(root, old_store, symlinks=True)
    install_revocations(deployment, "def")
    newer = root.with_name("newer.crl")
    newer.write_bytes(deployment.stored_certificates.revocations.files["ca.crl"])
    shutil.rmtree(root)
    old_store.rename(root)
    return newer


def plan_deploy(deployment: Deployment) -> Plan:
    return deploy(deployment.session(), unattended_consent(deployment.shown, dry_run=True))


@pytest.mark.parametrize(
    "task",
    [
        plan_deploy,
        plan_revocation,
        lambda deployment: deployment.rotate(dry_run=True),
        lambda deployment: deployment.replace_ca(dry_run=True),
    ],
    ids=["deploy", "revoke", "rotate", "replace the CA"],
)
def test_installing_an_older_revocation_list_is_refused(
    tmp_path: Path, task: Callable[[Deployment], Any]
) -> None:
    deployment = new_deployment(tmp_path)
    make_store_outdated(deployment)
    deployment.world.done.clear()
    with pytest.raises(Refused, match="would be accepted again") as caught:
        task(deployment)
    assert caught.value.hosts == dict.fromkeys(("n1", "n2", "n3"), "ca.crl revokes def")
    assert "copy ca.crl from a node (/etc/etcd/pki/current)" in caught.value.hint
    assert "certs.revoke --serial def --crl ca.crl`" in caught.value.hint
    assert deployment.world.done == []  # no step has run


def test_revocation_list_copied_from_a_node_can_be_imported(tmp_path: Path) -> None:
    deployment = new_deployment(tmp_path)
    newer = make_store_outdated(deployment)
    consent = unattended_consent(deployment.shown, dry_run=True)
    plan = revoke(deployment.session(), consent, RevokeOptions(serial="def", crl=str(newer)))
    assert "certificate (serial def)" in plan.title


@pytest.mark.parametrize("serial", ["def", "abc"])
def test_imported_list_is_saved_even_if_the_nodes_already_have_it(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, serial: str
) -> None:
    deployment = new_deployment(tmp_path)
    newer = make_store_outdated(deployment)
    ports = refuse_clients(monkeypatch, deployment)
    options = RevokeOptions(serial=serial, crl=str(newer))
    consent = unattended_consent(deployment.shown, dry_run=True)
    # `KNOWN_THERE` is the note that every node has this list, so that it is only imported.
    assert KNOWN_THERE in revoke(deployment.session(), consent, options).note_texts
    assert deployment.stored_certificates.revocations.serials == {"abc"}, "a dry run imports nothing"

    # The real run has no steps for the hosts, but saves the list.
    assert not revoke(deployment.session(), unattended_consent(deployment.shown), options)
    assert deployment.stored_certificates.revocations.serials == {"abc", "def"}
    assert not plan_deploy(deployment)
    assert not revoke(deployment.session(), unattended_consent(deployment.shown), RevokeOptions(serial="def"))
    assert ports == {2379}, "it is not revoked for the peer port"


def test_revocation_that_nodes_already_enforce_is_saved_in_the_store(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    deployment = new_deployment(tmp_path)
    serial = issue(deployment.cluster, IssueOptions("app"), datetime.now(UTC)).certificate.leaf.serial

    # The nodes refuse the serial, but the store is a copy from before that.
    install_revocations(deployment, "abc")
    root = deployment.store.root
    old_store = deployment.store.root.with_name("kept")
    shutil.copytree(root, old_store, symlinks=True)
    install_revocations(deployment, serial)
    shutil.rmtree(root)
    old_store.rename(root)

    skip_host_checks(monkeypatch)
    refuse_clients(monkeypatch, deployment)

    plan = revoke(deployment.session(), unattended_consent(deployment.shown), RevokeOptions("app"))

    assert set(plan.hosts) == {"n1", "n2", "n3"}
    assert deployment.stored_certificates.revocations.serials == {"abc", serial}
    assert not plan_deploy(deployment)


def test_revoke_with_an_outdated_store_advises_importing_a_nodes_list(tmp_path: Path) -> None:
    """A `deploy` first would be refused for the same reason."""
    deployment = new_deployment(tmp_path)
    make_store_outdated(deployment)
    with pytest.raises(Refused, match="would be accepted again") as caught:
        plan_revocation(deployment, "def")
    assert "certs.revoke --serial def --crl ca.crl`" in caught.value.hint


def test_store_missing_both_revocation_lists_must_import_both(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    deployment = new_deployment(tmp_path)

    # The nodes have a list for each port, but the store is a copy from before both.
    old_store = deployment.store.root.with_name("kept")
    shutil.copytree(deployment.store.root, old_store, symlinks=True)
    install_revocations(deployment, "abc", "def")
    install_revocations(deployment, "77", port="peer")
    lists = {name: tmp_path / name for name in crl.FILES.values()}
    for name, path in lists.items():
        path.write_bytes(deployment.stored_certificates.revocations.files[name])
    shutil.rmtree(deployment.store.root)
    old_store.rename(deployment.store.root)

    with pytest.raises(Refused) as caught:
        plan_deploy(deployment)
    assert "`certs.revoke --serial 77 --crl ca.crl,peer-ca.crl` to import" in caught.value.hint

    # One list is not enough.
    ports = refuse_clients(monkeypatch, deployment)
    client_only = RevokeOptions(serial="abc", crl=str(lists["ca.crl"]))
    with pytest.raises(Refused, match="older than a revocation") as caught:
        revoke(deployment.session(), unattended_consent(deployment.shown), client_only)
    assert "`certs.revoke --serial 77 --crl ca.crl,peer-ca.crl` to import" in caught.value.hint

    both = RevokeOptions(serial="77", crl=",".join(map(str, lists.values())))
    assert not revoke(deployment.session(), unattended_consent(deployment.shown), both)
    assert {(entry.serial, entry.ports) for entry in deployment.stored_certificates.revocations.entries} == {
        ("abc", ("client",)),
        ("def", ("client",)),
        ("77", ("peer",)),
    }
    assert ports == {2380}  # 77 is revoked only for peers
    assert not plan_deploy(deployment)


def test_revoking_an_unknown_serial_requires_the_cluster_name(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The serial may be mistyped, so --yes is not enough. Once it is revoked, it counts as known."""
    deployment = new_deployment(tmp_path)
    skip_host_checks(monkeypatch)
    refuse_clients(monkeypatch, deployment)
    deployment.world.done.clear()

    # Without the name, or with a wrong one, nothing is revoked.
    for confirm, message in (
        ("", "there is nobody to ask"),
        ("other", "--confirm other is not the cluster's name"),
    ):
        with pytest.raises(UsageError, match=message):
            revoke(
                deployment.session(),
                unattended_consent(deployment.shown, confirm=confirm, allow="unknown-serial"),
                RevokeOptions(serial=UNKNOWN_SERIAL),
            )
    assert deployment.world.done == []
    assert deployment.stored_certificates.revocations.serials == frozenset()
    assert UNKNOWN in deployment.shown[-1].note_texts

    assert revoke(
        deployment.session(),
        unattended_consent(deployment.shown, confirm="demo", allow="unknown-serial"),
        RevokeOptions(serial=UNKNOWN_SERIAL),
    )
    assert deployment.stored_certificates.revocations.serials == {UNKNOWN_SERIAL.lower()}
    assert not revoke(
        deployment.session(), unattended_consent(deployment.shown), RevokeOptions(serial=UNKNOWN_SERIAL)
    )


def test_deploy_replaces_an_unreadable_revocation_list(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """An unreadable list locks every client out, so the deploy repairs it instead of refusing."""
    skip_host_checks(monkeypatch)
    deployment = new_deployment(tmp_path)
    install_revocations(deployment, "abc")
    change_pki_file(deployment.world, "n2", "ca.crl", sha256="0" * 64, content=b"garbage")
    assert plan_deploy(deployment).hosts == ("n2",)


def test_expired_certificates_may_be_dropped_from_the_revocation_list() -> None:
    now = datetime(2026, 11, 21, tzinfo=UTC)
    ca = Authority.create("demo", "ecdsa-p256", days=900, now=now)
    expires_tomorrow = Revoked("abc", name="app", when=now, until=now + timedelta(days=1), ports=("client",))
    older = crl.revoke(Revocations(), [expires_tomorrow], {"client": ca}, now)
    later = crl.revoke(
        older,
        [Revoked("def", name="", when=now, until=None, ports=("client",))],
        {"client": ca},
        now + timedelta(days=2),
    )
    assert crl.parse_serials(later.files["ca.crl"]) == {"def"}
    # `would_unrevoke` gives the serials in a node's list that the store has never revoked for that port.
    assert later.would_unrevoke("client", crl.parse_serials(older.files["ca.crl"])) == frozenset()
    assert later.would_unrevoke("peer", crl.parse_serials(older.files["ca.crl"])) == {"abc"}
    assert older.would_unrevoke("client", crl.parse_serials(later.files["ca.crl"])) == {"def"}
