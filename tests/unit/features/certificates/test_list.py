"""The operation `certs` reads all hosts at once, in any state of the store and the hosts.

Its report has a row for each certificate in each place, such as "laptop" (the certificate store) or "disk" (a node's
files). A leaf is a node's server, peer or client certificate. The register is the store's list of the certificates that
were issued to applications.
"""

import errno
from collections.abc import Iterator
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from etcdctl_remote.desired.inventory.model import CaKeySpec
from etcdctl_remote.engine.session.session import Session
from etcdctl_remote.errors import LoginFailed, Problem, TimedOut, Unreachable
from etcdctl_remote.features.certificates.issue import issue
from etcdctl_remote.features.certificates.list import certs
from etcdctl_remote.features.certificates.metrics import exposition
from etcdctl_remote.features.certificates.views.certificates import CertificatesView
from etcdctl_remote.observed.certificates.report_model import CertReport, Validity
from etcdctl_remote.pki.clients.applications import IssueOptions
from etcdctl_remote.pki.crl import Revoked, revoke
from etcdctl_remote.pki.rotation import next_ca_state, trust_both
from etcdctl_remote.pki.store import Store
from etcdctl_remote.remote.host import Tunnel
from tests.simulation.fake_hosts import Answer, CannedHost, command_result, fake_session
from tests.unit.memory_folders import in_memory
from tests.unit.observed.certificates.certificate_states import CLUSTER

GONE = Unreachable("n3: no route to host", "is it up?")
BLANK = command_result("\n@@facts\nMainPID=0\n@@end\n")  # the answer of a host without etcd


@dataclass
class ClosedHost(CannedHost):
    """A host on which no port is open."""

    def dial(self, address: str, port: int, timeout: float) -> Tunnel:
        raise ConnectionRefusedError(errno.ECONNREFUSED, "Connection refused")


@pytest.fixture
def folder(tmp_path: Path) -> Iterator[Path]:
    with in_memory(tmp_path) as path:
        yield path


def create_store(folder: Path) -> None:
    """Put certificates beside the inventory."""
    store = Store(folder / "certs" / "demo")
    store.save(store.prepare(CLUSTER, datetime.now(UTC)))


def open_session(folder: Path, answer: Answer = BLANK, unreachable: Problem | None = None) -> Session:
    """Return a session in which n1 and n2 give `answer`. With `unreachable`, n3 fails with that problem."""
    hosts = [ClosedHost(name, {"read certificates": answer}) for name in ("n1", "n2")]
    spec = replace(CLUSTER, source=folder / "inventory.yaml")
    return fake_session(*hosts, unreachable={"n3": unreachable} if unreachable else {}, spec=spec)


def verdicts(report: CertReport, node: str) -> set[tuple[str, Validity]]:
    return {(row.place, row.verdict) for row in report.rows if row.node == node}


def test_list_before_the_first_deploy_shows_missing_certificates(folder: Path) -> None:
    report = certs(open_session(folder))
    assert not report.deployed
    assert {row.verdict for row in report.rows} == {Validity.MISSING, Validity.NOT_SEEN}
    assert report.notes == (
        "there is no certs/demo next to the inventory, so the nodes are not compared with it",
    )


def test_unreachable_hosts_are_listed_with_their_reasons(folder: Path) -> None:
    create_store(folder)
    for answer in (LoginFailed("n1: sudo asks for a password"), TimedOut("n1: read certificates: 30 s")):
        report = certs(open_session(folder, answer, unreachable=GONE))
        assert set(report.unreachable) == {"n1", "n2", "n3"}
        assert report.unreachable["n3"] == "no route to host"
        assert {str(fault.fix) for row in report.rows if row.node == "n3" for fault in row.faults} == {
            "is it up?"
        }
        # n2 was connected, but its command failed.
        assert ("disk", Validity.NOT_SEEN) in verdicts(report, "n2")
        assert sum(row.place == "laptop" for row in report.rows) == 2 + 3 * 3  # 2 CAs; 3 leaves for each node
        assert report.deployed


def test_node_certificates_are_listed_even_if_the_store_is_damaged(folder: Path) -> None:
    create_store(folder)
    (folder / "certs/demo/generations/0001/generation.json").write_text("{")
    report = certs(open_session(folder))
    assert "generation.json is damaged" in report.damaged
    assert "cannot be read, so the nodes are not compared" in report.notes[0]
    assert "laptop" not in {row.place for row in report.rows}
    assert report.deployed


def test_unencrypted_ca_key_is_reported_if_the_inventory_wants_encryption(folder: Path) -> None:
    create_store(folder)
    session = open_session(folder)
    pki = replace(session.cluster.pki, ca_key=CaKeySpec("passphrase"))
    (note,) = certs(replace(session, cluster=replace(session.cluster, pki=pki))).notes
    assert "is stored unencrypted" in note
    assert "run `certs.init` to encrypt it that way" in note


def test_ca_replacement_in_progress_is_reported_with_its_state(folder: Path) -> None:
    create_store(folder)
    store = Store(folder / "certs" / "demo")
    now = datetime.now(UTC)
    store.save(trust_both(store.prepare(CLUSTER, now), CLUSTER, now))
    report = certs(open_session(folder))
    assert report.notes == (
        "a CA is being replaced (state 1 of 3, trust both CAs); run `rotate-certs --ca` to continue",
    )
    # For clients and for peers: the old CA still signs, and the new one does not yet.
    stored_cas = [row for row in report.rows if row.authority and row.place == "laptop"]
    assert [row.signs for row in stored_cas] == [True, False] * 2
    generation = store.load()
    assert generation
    store.save(next_ca_state(generation))
    assert "(state 2 of 3, use new certificates)" in certs(open_session(folder)).notes[0]


def test_internal_error_is_not_swallowed(folder: Path) -> None:
    with pytest.raises(Problem, match="ZeroDivisionError"):
        certs(open_session(folder, ZeroDivisionError("x")))


def test_list_runs_only_read_only_commands(folder: Path) -> None:
    create_store(folder)
    session = open_session(folder)
    issue(session.cluster, IssueOptions("billing"), datetime.now(UTC))
    report = certs(session)
    assert report.rows[-1].role == "application"
    for host in session.fleet.hosts.values():
        assert isinstance(host, ClosedHost)
        assert [command.writes for command in host.asked] == [False]


def test_application_certificates_are_listed(folder: Path) -> None:
    create_store(folder)
    session = open_session(folder)
    store = Store.beside(session.cluster)

    # Each application gets two certificates, and those of `gone` are revoked.
    leaves = {
        name: [
            issue(session.cluster, IssueOptions(name), datetime.now(UTC)).certificate.leaf for _ in range(2)
        ]
        for name in ("app", "gone")
    }
    generation = store.load()
    assert generation is not None
    entries = [
        Revoked(leaf.serial, name="gone", when=datetime.now(UTC), until=None, ports=("client",))
        for leaf in leaves["gone"]
    ]
    lists = revoke(
        generation.revocations,
        entries,
        {"client": generation.authorities.client, "peer": generation.authorities.peer},
        datetime.now(UTC),
    )
    store.save(replace(generation, revocations=lists, unsaved_changes=("revoked",)))

    # The report has the newest certificate of `app`, and both revoked ones.
    report = certs(session)
    listed = [row for row in report.rows if row.role == "application"]
    assert [(row.node, row.leaf and row.leaf.serial, row.verdict) for row in listed] == [
        ("app", leaves["app"][1].serial, Validity.OK),
        *(("gone", leaf.serial, Validity.REVOKED) for leaf in leaves["gone"]),
    ]
    assert not report.damaged

    # The table, without colours, shows each certificate's expiry, verdict and issuer.
    ca = generation.authorities.client.common_name
    text = CertificatesView(report).text(lambda text, style: text)
    app, *gone = [line for line in text.splitlines() if " application " in line]
    expiry_and_days_left = app.split()[3:5]
    assert expiry_and_days_left == [f"{leaves['app'][1].not_after:%Y-%m-%d}", str(listed[0].days)]
    assert app.endswith(f"ok, issued by {ca}")
    assert all(line.endswith(f"revoked: issued by {ca}") for line in gone)

    # Revoked certificates cause no alert, and have no metrics.
    app_row, *revoked_rows = listed
    alert_period = timedelta(days=10000)  # so long that every certificate expires within it
    assert not [row for row in revoked_rows if row.failing(alert_period)]
    assert app_row.failing(alert_period)
    assert 'node="app"' in exposition(report)
    assert 'node="gone"' not in exposition(report)

    # A damaged register hides only the applications.
    (store.root / "issued" / "0001" / "issued.json").write_text("{")
    damaged = certs(session)
    assert len(damaged.rows) == len(report.rows) - len(listed)
    assert "0001/issued.json is damaged" in damaged.damaged
    assert any("the register of applications cannot be read" in note for note in damaged.notes)
