"""What `certs` reports if certificates differ between places, from the inventory, or from their keys.

A *survey* is all that the task `certs` has seen: the local store (its `generation`), and the files and ports of each
node. `judge` makes one row for each certificate in each *place*: "laptop" (the store), "disk", or "wire:PORT" (what the
port serves). `BORN` is the time at which all certificates were issued. `judged_rows` maps (node, role, place) to the
row, with the node "-" for a CA in the store. `fault_text` writes a fault as `VERDICT: SYMPTOM → FIX`. `issue_leaf` and
`with_leaf` concern n1 by default.
"""

from dataclasses import replace

import pytest

from etcdctl_remote.features.certificates.report_rows import judge
from etcdctl_remote.observed.certificates.report_model import Validity
from etcdctl_remote.observed.member.member_state import Served, Wire
from etcdctl_remote.pki.authority import Credential
from etcdctl_remote.pki.profiles import Kind
from tests.unit.observed.certificates.certificate_states import (
    BORN,
    DAY,
    OTHER_CA,
    bad_verdicts,
    fault_text,
    generation,
    healthy_certificates,
    issue_leaf,
    judged_rows,
    pki_file,
    with_files,
    with_leaf,
    with_node,
    with_stored_leaf,
)


def test_newer_certificate_on_a_node_suggests_an_outdated_store() -> None:
    """Somebody else has rotated the certificates, so installing the older one would be wrong."""
    survey = with_leaf(
        healthy_certificates(now=BORN + 60 * DAY), Kind.SERVER, issue_leaf(Kind.SERVER, at=BORN + 30 * DAY)
    )
    row = judged_rows(survey)["n1", "server", "disk"]
    assert fault_text(row).startswith(
        "differs from laptop: the certificate store has a different one, "
        "which expires on 2031-05-17 → because another copy"
    )
    assert not judged_rows(survey)["n1", "server", "laptop"].faults


def test_all_advice_asks_for_the_newer_store_if_a_node_is_ahead() -> None:
    """n1 has a newer certificate, and n2 lacks a file. Even n2's advice must first warn that the store may be old."""
    survey = with_leaf(
        healthy_certificates(now=BORN + 60 * DAY), Kind.SERVER, issue_leaf(Kind.SERVER, at=BORN + 30 * DAY)
    )
    rows = judge(with_files(survey, "n2", {"peer.crt": None}))
    fixes = {str(fault.fix) for row in rows for fault in row.faults if fault.code != Validity.NOT_SEEN}
    assert fixes == {
        "because another copy of certs/demo may be newer, get that copy. If there is none, "
        "run `deploy`, which installs the files from the certificate store"
    }


def test_served_certificate_that_differs_from_the_disk_is_reported() -> None:
    """etcd reads the files at each handshake, so another process or another file must be in use."""
    other = issue_leaf(Kind.SERVER)
    stored = with_stored_leaf(Kind.SERVER, other)
    survey = healthy_certificates(stored)
    old = Wire(Served(generation().credential("n1", Kind.SERVER).certificate_pem, accepted=True), Served())
    rows = judged_rows(with_node(survey, "n1", wire=old))
    assert [str(f.code) for f in rows["n1", "server", "wire:2379"].faults] == [
        "differs from disk",
        "differs from laptop",
    ]
    assert other.certificate_pem not in old.client.certificate


def test_mismatched_key_on_a_node_is_reported() -> None:
    """The certificate is the store's, but the key is not, so etcd fails at each handshake."""
    key = pki_file(issue_leaf(Kind.SERVER).key_pem)
    survey = with_files(healthy_certificates(), "n1", {"server.key": key})
    wire = survey.nodes["n1"].wire or Wire(Served(), Served())
    survey = with_node(survey, "n1", wire=replace(wire, client=Served(error="alert", sent_tls_alert=True)))
    assert bad_verdicts(survey) == {
        ("n1", "server", "disk"): "wrong key",
        ("n1", "server", "wire:2379"): "not seen",
    }
    assert (
        fault_text(judged_rows(survey)["n1", "server", "wire:2379"])
        == "not seen: alert → run `deploy`, which installs the files from the certificate store"
    )
    assert fault_text(judged_rows(survey)["n1", "server", "disk"]) == (
        "wrong key: server.key is not the key of this certificate → run `deploy`, which installs the files from the "
        "certificate store"
    )


def test_mismatched_key_in_the_store_is_reported() -> None:
    """Nothing on the nodes is wrong, but the next write of these files would break a member."""
    pair = Credential(generation().credential("n1", Kind.PEER).certificate_pem, issue_leaf(Kind.PEER).key_pem)
    rows = judged_rows(replace(healthy_certificates(), generation=with_stored_leaf(Kind.PEER, pair)))
    assert "belongs to another certificate → run `rotate-certs`" in fault_text(rows["n1", "peer", "laptop"])


def test_world_readable_key_is_reported() -> None:
    key = replace(healthy_certificates().nodes["n1"].files["peer.key"], mode=0o644)
    row = judged_rows(with_files(healthy_certificates(), "n1", {"peer.key": key}))["n1", "peer", "disk"]
    assert fault_text(row).startswith("open key: peer.key has mode 0644")


@pytest.mark.parametrize(
    ("name", "where"),
    [
        ("server.crt", ("n1", "server", "disk")),
        ("etcdctl.key", ("n1", "client", "disk")),
        ("peer-ca.crt", ("n1", "peer CA", "disk")),
    ],
)
def test_deleted_file_is_reported_as_missing(name: str, where: tuple[str, str, str]) -> None:
    survey = with_files(healthy_certificates(), "n1", {name: None})
    assert bad_verdicts(survey) == {where: "missing"}
    assert (
        fault_text(judged_rows(survey)[where])
        == f"missing: {name} does not exist → run `deploy`, which installs the files from the certificate store"
    )


@pytest.mark.parametrize(
    "content", [b"", b"garbage", b"-----BEGIN CERTIFICATE-----\nAA\n-----END CERTIFICATE-----\n"]
)
@pytest.mark.parametrize(("name", "role"), [("server.crt", "server"), ("ca.crt", "client CA")])
def test_file_that_is_no_certificate_is_reported_as_unreadable(content: bytes, name: str, role: str) -> None:
    assert bad_verdicts(with_files(healthy_certificates(), "n1", {name: pki_file(content)})) == {
        ("n1", role, "disk"): "unreadable"
    }


def test_extra_or_missing_ca_in_a_bundle_is_reported() -> None:
    stored = generation()
    foreign = pki_file(stored.ca_bundle + OTHER_CA.certificate)
    with_extra = [
        row for row in judge(with_files(healthy_certificates(), "n2", {"ca.crt": foreign})) if row.faults
    ]
    assert [(row.node, row.role, str(row.verdict)) for row in with_extra] == [
        ("n2", "client CA", "differs from laptop")
    ]

    # The store has a CA that no node has.
    wider = replace(stored, ca_bundle=stored.ca_bundle + OTHER_CA.certificate)
    with_missing = [row for row in judge(replace(healthy_certificates(), generation=wider)) if row.faults]
    assert {(row.node, row.role, str(row.verdict)) for row in with_missing} == {
        (n, "client CA", "missing") for n in ("n1", "n2", "n3")
    }
    assert "lacks this CA, which is in the certificate store" in fault_text(with_missing[0])


def test_leaf_in_a_ca_bundle_is_reported_as_wrong_usages() -> None:
    leaf = pki_file(generation().ca_bundle + issue_leaf(Kind.SERVER).certificate_pem)
    rows = [row for row in judge(with_files(healthy_certificates(), "n2", {"ca.crt": leaf})) if row.faults]
    assert [str(row.verdict) for row in rows] == ["wrong usages"]


def test_cas_are_reported_as_not_loaded_if_the_process_is_stale() -> None:
    """etcd reads CA files only at its start, so it may not trust what is on the disk now."""
    survey = with_node(healthy_certificates(), "n3", stale=True)  # started with another configuration
    assert bad_verdicts(survey) == {("n3", role, "disk"): "not loaded" for role in ("client CA", "peer CA")}

    # A stopped member loads the files at its next start.
    stopped = with_node(survey, "n3", running=False, wire=None)
    assert bad_verdicts(stopped).keys().isdisjoint({("n3", "peer CA", "disk")})
