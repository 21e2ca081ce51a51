"""`certs` as it is shown.

A row is one certificate at one place: "laptop" is the certificate store, "disk" a node's file, and "wire:PORT" what the
member serves. A `Finding` has a kind, a detail and a fix. The second argument of a view is the limit: what expires within it
fails.
"""

import json
from dataclasses import replace
from datetime import timedelta

from syrupy.assertion import SnapshotAssertion

from etcdctl_remote.console.terminal.style import ansi, plain
from etcdctl_remote.features.certificates.views.certificates import CertificatesView, document
from etcdctl_remote.observed.certificates.report_model import CertReport, Row, Survey, Validity
from etcdctl_remote.observed.member.member_state import Served, Wire
from etcdctl_remote.pki.inspect import Leaf, read_leaf
from etcdctl_remote.pki.profiles import Kind
from etcdctl_remote.values.finding import Finding
from etcdctl_remote.values.fix import by_hand, run, see
from tests.unit.observed.certificates.certificate_states import (
    BORN,
    generation,
    healthy_certificates,
    with_node,
)

DAY = timedelta(days=1)


def leaf(subject: str, digest: str, days: int = 365) -> Leaf:
    """Return a certificate whose serial and fingerprint come from `digest`, so that they are the same in every run."""
    real = read_leaf(generation().credential("n1", Kind.SERVER).certificate_pem)
    return replace(
        real,
        subject=subject,
        issuer="demo etcd CA",
        serial=digest[:4],
        fingerprint=digest * 8,
        not_after=BORN + days * DAY,
    )


def row(
    node: str, role: str, place: str, certificate: Leaf | None, *faults: Finding, signs: bool = False
) -> Row:
    """Return a row as seen at `BORN`, when the certificates were issued. `signs` marks the CA that signs new ones."""
    return Row(
        node,
        role,
        place,
        certificate,
        left=certificate.not_after - BORN if certificate else None,
        faults=faults,
        signs=signs,
    )


CLIENT_CA = leaf("demo etcd CA 1f2e3d4c", "aa11bb22", days=3650)
PEER_CA = leaf("demo etcd peer CA 5a6b7c8d", "cc33dd44", days=3650)
PEER = leaf("etcd-peer-n2", "33334444", days=100)
OTHER = leaf("etcd-peer-n2", "55556666", days=20)  # on n2's disk, instead of PEER
# The rows of both CAs. The first is the client CA in the store, where the node is "-".
AUTHORITIES = tuple(
    row(node, role, place, ca, signs=True)
    for role, ca in (("client CA", CLIENT_CA), ("peer CA", PEER_CA))
    for node, place in (("-", "laptop"), ("n1", "disk"), ("n2", "disk"))
)
LACKS_NAMES = Finding(
    Validity.WRONG_NAMES, "it lacks 10.0.0.2, n2.example.net", run("deploy").which("puts the laptop's there")
)
DIFFERS = Finding(
    Validity.DIFFERS_FROM_LAPTOP, "not the laptop's", run("deploy").which("puts the laptop's there")
)
PORT_CLOSED = Finding(Validity.NOT_SEEN, "Connection refused", see("logs", node="n2").then(run("start")))
HOST_UNREACHABLE = Finding(Validity.NOT_SEEN, "no route to host", by_hand("make n3 reachable"))
ROWS = (
    *AUTHORITIES,
    row("n3", "client CA", "disk", None, HOST_UNREACHABLE),
    row("n3", "peer CA", "disk", None, HOST_UNREACHABLE),
    *(
        row("n1", "server", place, leaf("etcd-server-n1", "11112222"))
        for place in ("laptop", "disk", "wire:2379")
    ),
    row(
        "n2",
        "peer",
        "laptop",
        PEER,
        Finding(Validity.EXPIRING, "ends on 2030-08-25, in 100 days", run("rotate-certs")),
    ),
    row("n2", "peer", "disk", OTHER, LACKS_NAMES, DIFFERS),
    row("n2", "peer", "wire:2380", None, PORT_CLOSED),
    row("n3", "server", "disk", None, HOST_UNREACHABLE),
    row("n3", "server", "wire:2379", None, HOST_UNREACHABLE),
    row("billing", "application", "laptop", leaf("billing", "77778888", days=500)),
)
REPORT = CertReport("demo", BORN, ROWS, ("there is a note",), {"n3": "no route to host"})


def test_table_matches_the_snapshot(snapshot: SnapshotAssertion) -> None:
    assert CertificatesView(REPORT, 30 * DAY).text(plain) == snapshot  # what expires within 30 days fails


def test_table_fits_100_columns_and_shows_faults_in_red(snapshot: SnapshotAssertion) -> None:
    assert CertificatesView(REPORT).text(plain, 100) == snapshot
    assert "\x1b[31mwrong names" in CertificatesView(REPORT).text(ansi)


def test_undeployed_cluster_gets_one_line_that_suggests_deploy() -> None:
    gone = Finding(Validity.MISSING, "etcd is not installed on n1", run("deploy"))
    text = CertificatesView(CertReport("demo", BORN, (row("n1", "server", "disk", None, gone),))).text(plain)
    assert text == "demo is not deployed yet, so it has no certificates. Next: `deploy`"


def test_expired_certificate_shows_its_expiry_date() -> None:
    old = Row("n1", "server", "disk", leaf("x", "11112222", days=1), left=-3 * DAY)
    text = CertificatesView(CertReport("demo", BORN, (old,))).text(plain)
    assert text.endswith("expired on 2030-05-18")


def test_certificate_expiring_within_the_limit_names_the_renewal_command() -> None:
    rows = (row("n1", "server", "disk", leaf("x", "11112222", days=365)), AUTHORITIES[0])
    text = CertificatesView(CertReport("demo", BORN, rows), 4000 * DAY).text(plain)
    assert "fails: n1 (server): expires within 4000d: run `rotate-certs --within 4000d`" in text
    assert "fails: laptop (client CA): expires within 4000d: run `rotate-certs --ca`" in text


def test_no_renewal_is_advised_that_would_not_last() -> None:
    """A new certificate would expire within the limit too, so the alert would keep firing."""
    rows = (row("n1", "server", "disk", leaf("x", "11112222", days=365)), AUTHORITIES[0])
    report = CertReport("demo", BORN, rows, leaf_days=365, ca_days=3650)
    # For each limit in days, the settings whose lifetime is too short for it.
    for limit, settings in ((365, ["pki.leaf_days"]), (4000, ["pki.leaf_days", "pki.ca_days"])):
        text = CertificatesView(report, limit * DAY).text(plain)
        fails = [line for line in text.splitlines() if line.startswith("fails: ")]
        assert len(fails) == len(settings)
        assert all("a new one would too" in line and "`rotate-certs" not in line for line in fails)
        assert [key for key in ("pki.leaf_days", "pki.ca_days") if key in text] == settings

    # Below the lifetime of a new certificate, a renewal helps.
    short = CertReport(
        "demo", BORN, (row("n1", "server", "disk", leaf("x", "11112222", days=20)),), leaf_days=365
    )
    assert "expires within 363d: run `rotate-certs --within 363d`" in CertificatesView(short, 363 * DAY).text(
        plain
    )


def test_json_lists_every_certificate_with_the_verdict(snapshot: SnapshotAssertion) -> None:
    report = document(REPORT, 30 * DAY)
    assert json.loads(json.dumps(report)) == report
    assert report["certificates"] == snapshot
    assert [report[key] for key in ("cluster", "verdict", "unreachable", "notes")] == [
        "demo",
        "wrong names",
        {"n3": "no route to host"},
        ["there is a note"],
    ]


def test_no_key_is_shown() -> None:
    from etcdctl_remote.features.certificates.report_rows import judge

    # n1's ports serve nothing. Not even the hash of a key file may be shown.
    survey: Survey = with_node(healthy_certificates(), "n1", wire=Wire(Served(error="x"), Served(error="y")))
    report = CertReport("demo", BORN, judge(survey))
    text = json.dumps(document(report)) + CertificatesView(report).text(plain)
    assert "PRIVATE" not in text
    for name, file in survey.nodes["n1"].files.items():
        assert not (name.endswith(".key") and file.sha256 in text)


def test_the_table_rewords_a_verdict_that_json_keeps() -> None:
    """Scripts compare the verdict."""
    fault = Finding(Validity.OPEN_KEY, "peer.key has mode 0644", run("deploy"))
    report = CertReport("demo", BORN, (row("n2", "peer", "disk", PEER, fault),))
    assert "exposed key: peer.key has mode 0644" in CertificatesView(report).text(plain)
    assert document(report)["verdict"] == "open key"
