"""Intermediate CAs are listed for every place, and checked like the other certificates.

A *survey* is all that the task `certs` has seen: the local store (its `generation`), and the files and ports of each
node. `judge` makes one row for each certificate in each *place*: "laptop" (the store), "disk", or "wire:PORT" (what the
port serves). `BORN` is the time at which all certificates were issued.
"""

from dataclasses import replace
from datetime import timedelta

import pytest

from etcdctl_remote.console.terminal.style import plain
from etcdctl_remote.features.certificates import metrics
from etcdctl_remote.features.certificates.report_rows import judge
from etcdctl_remote.features.certificates.views.certificates import CertificatesView, document
from etcdctl_remote.observed.certificates.report_model import (
    CLIENT_INTERMEDIATE,
    PEER_INTERMEDIATE,
    CertReport,
    Row,
    Survey,
    Validity,
)
from etcdctl_remote.observed.member.member_state import Served
from etcdctl_remote.pki import chain
from etcdctl_remote.pki.authority import Authority
from etcdctl_remote.pki.generation import Generation
from etcdctl_remote.pki.profiles import Kind
from etcdctl_remote.pki.renewal import renew_leaves
from tests.unit.observed.certificates.certificate_states import (
    BORN,
    CLUSTER,
    generation,
    healthy_certificates,
    intermediate,
    pki_file,
    with_files,
    with_node,
)

DAY = timedelta(days=1)


def with_intermediate(days: int = 1000, *, outside: bool = False) -> Generation:
    """Return a generation whose client CA signs through an intermediate. With `outside`, that CA is external."""
    root = generation().authorities.client
    inner, _ = intermediate(root, days)  # "inner" also begins its subject
    signed = replace(generation(), authorities=replace(generation().authorities, client=inner))
    # Drop all leaves, so that they are issued again by the intermediate.
    renewed = renew_leaves(replace(signed, credentials={}, leaves={}), CLUSTER, BORN)
    if outside:
        trusted = Authority(root.certificate, None, is_external=True)
        renewed = replace(renewed, authorities=replace(renewed.authorities, client=trusted))
    return renewed


def survey_of(stored: Generation, age: timedelta = timedelta()) -> Survey:
    """Return the survey after a deploy, with the chain that each port serves after its leaf."""
    survey = healthy_certificates(stored, BORN + age)
    for node in CLUSTER.nodes:
        wire = survey.nodes[node.name].wire
        assert wire
        wire = replace(wire, client=split_chain(wire.client), peer=split_chain(wire.peer))
        survey = with_node(survey, node.name, wire=wire)
    return survey


def split_chain(served: Served) -> Served:
    """Separate the leaf from the certificates that follow it, as a real handshake does."""
    first, *rest = chain.load(served.certificate)
    return replace(served, certificate=chain.pem([first]), sent_chain=chain.pem(rest))


def intermediate_rows(survey: Survey) -> list[Row]:
    return [row for row in judge(survey) if row.role in (CLIENT_INTERMEDIATE, PEER_INTERMEDIATE)]


def report(survey: Survey) -> CertReport:
    return CertReport("demo", survey.now, judge(survey))


@pytest.mark.parametrize("outside", [False, True])
def test_intermediate_is_listed_for_the_laptop_each_disk_and_each_port(outside: bool) -> None:
    rows = intermediate_rows(survey_of(with_intermediate(outside=outside)))
    assert [(row.node, row.place) for row in rows] == [
        ("-", "laptop"),
        *((node.name, place) for node in CLUSTER.nodes for place in ("disk", "wire:2379")),
    ]
    assert {row.role for row in rows} == {CLIENT_INTERMEDIATE}
    assert {row.leaf.subject.split()[0] for row in rows if row.leaf} == {"inner"}
    assert {(row.verdict, row.days) for row in rows} == {(Validity.OK, 1000)}
    # `signs` marks the CA that signs new certificates. Of an external CA, only the root is known.
    assert {row.signs for row in rows} == {not outside}
    roots = [row for row in judge(survey_of(with_intermediate(outside=outside))) if row.role == "client CA"]
    assert {row.signs for row in roots} == {outside}


def test_root_ca_alone_gives_no_intermediate_rows() -> None:
    assert intermediate_rows(survey_of(generation())) == []


@pytest.mark.parametrize(
    ("outside", "fix"),
    [
        (False, "run `rotate-certs --ca`"),
        (True, "ask the owner of the CA for a new intermediate, then run `rotate-certs --force`"),
    ],
)
def test_expiring_or_expired_intermediate_is_reported(outside: bool, fix: str) -> None:
    # The intermediate lasts 1000 days.
    survey = survey_of(with_intermediate(outside=outside), age=990 * DAY)
    rows = intermediate_rows(survey)
    assert {(row.verdict, str(row.faults[0].fix)) for row in rows} == {(Validity.EXPIRING, fix)}

    # `failing(span)` is true of what expires within that span. Here 400 days are left.
    cert_report = report(survey_of(with_intermediate(outside=outside), age=600 * DAY))
    assert {row.role for row in cert_report.failing(500 * DAY)} >= {CLIENT_INTERMEDIATE}

    late = intermediate_rows(survey_of(with_intermediate(outside=outside), age=1001 * DAY))
    assert {row.verdict for row in late} == {Validity.EXPIRED}
    assert all(row.failing(timedelta()) for row in late)


def test_intermediate_is_named_as_the_first_to_expire() -> None:
    cert_report = report(survey_of(with_intermediate(days=200)))
    assert cert_report.first_to_expire
    assert cert_report.first_to_expire.role == CLIENT_INTERMEDIATE
    text = CertificatesView(cert_report).text(plain)
    assert "first to expire: the client intermediate CA inner" in text
    assert "client intermediate  laptop, all nodes" in text


def test_intermediate_appears_in_metrics_and_json() -> None:
    cert_report = report(survey_of(with_intermediate()))
    text = metrics.exposition(cert_report)
    end = int((BORN + 1000 * DAY).timestamp())
    lines = [line for line in text.splitlines() if 'role="client intermediate CA"' in line]
    ends = [line for line in lines if line.startswith("etcdctl_remote_ca_not_after_timestamp_seconds{")]
    assert len(ends) == 1 + 3 * 2  # the laptop, and the disk and client port of three nodes
    assert all(line.endswith(f" {end}") for line in ends)
    assert len([line for line in lines if line.startswith("etcdctl_remote_ca_ok{")]) == len(ends)

    authorities = document(cert_report)["authorities"]
    assert isinstance(authorities, list)
    assert sum(authority["role"] == CLIENT_INTERMEDIATE for authority in authorities) == len(ends)


def test_certificate_file_without_the_intermediate_is_reported() -> None:
    survey = survey_of(with_intermediate())
    stored = survey.generation
    assert stored
    bare = chain.pem(chain.load(stored.credential("n2", Kind.SERVER).certificate_pem)[:1])  # only the leaf
    wire = survey.nodes["n2"].wire
    assert wire
    survey = with_files(survey, "n2", {"server.crt": pki_file(bare)})
    survey = with_node(survey, "n2", wire=replace(wire, client=Served(bare, accepted=True, sent_chain=b"")))

    rows = {(row.node, row.place, row.verdict): row for row in intermediate_rows(survey) if row.faults}
    assert set(rows) == {("n2", "disk", Validity.MISSING), ("n2", "wire:2379", Validity.MISSING)}
    disk, served = rows.values()
    assert "server.crt lacks this CA" in disk.faults[0].problem
    assert "does not send this CA on port 2379" in served.faults[0].problem
    assert {str(row.faults[0].fix) for row in rows.values()} == {
        "run `deploy`, which installs the files from the certificate store"
    }


def test_unobservable_intermediate_is_not_reported_as_missing() -> None:
    """No port's chain was seen, because this survey is not from `survey_of`. n3 was not reached at all."""
    survey = healthy_certificates(with_intermediate())
    wire = survey.nodes["n1"].wire
    assert wire
    survey = with_node(survey, "n1", wire=replace(wire, client=Served(error="Connection refused")))
    survey = replace(survey, nodes={name: node for name, node in survey.nodes.items() if name != "n3"})
    rows = intermediate_rows(survey)
    assert {(row.node, row.place) for row in rows} == {("-", "laptop"), ("n1", "disk"), ("n2", "disk")}
    assert not any(row.faults for row in rows)


def test_intermediates_are_checked_without_a_local_store() -> None:
    rows = intermediate_rows(replace(survey_of(with_intermediate()), generation=None))
    assert len(rows) == 3 * 2  # the disk and the client port of three nodes
    assert not any(row.faults for row in rows)
