"""Intermediate CAs are listed for every place, and checked like the other certificates."""

from __future__ import annotations

from dataclasses import replace
from datetime import timedelta

import pytest

from etcdctl_remote.console.terminal.style import plain
from etcdctl_remote.console.views.certificates import CertificatesView, document
from etcdctl_remote.observed.certificates.report_model import (
    CLIENT_INTERMEDIATE,
    PEER_INTERMEDIATE,
    CertReport,
    Row,
    Survey,
    Validity,
)
from etcdctl_remote.observed.certificates.report_rows import judge
from etcdctl_remote.observed.member.member_state import Served
from etcdctl_remote.operations.certificates import metrics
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


def held(days: int = 1000, *, outside: bool = False) -> Generation:
    """Return a generation whose client CA signs through an intermediate. With `outside`, its keys are external."""
    root = generation().authorities.client
    inner, _ = intermediate(root, days)
    signed = replace(generation(), authorities=replace(generation().authorities, client=inner))
    found = renew_leaves(replace(signed, credentials={}, leaves={}), CLUSTER, BORN)
    if outside:
        trusted = Authority(root.certificate, None, outside=True)
        found = replace(found, authorities=replace(found.authorities, client=trusted))
    return found


def seen(kept: Generation, now: timedelta = timedelta()) -> Survey:
    """Return the survey after a deploy, with the chain that each port serves after its leaf."""
    sight = healthy_certificates(kept, BORN + now)
    for node in CLUSTER.nodes:
        wire = sight.nodes[node.name].wire
        assert wire
        wire = replace(wire, client=split(wire.client), peer=split(wire.peer))
        sight = with_node(sight, node.name, wire=wire)
    return sight


def split(served: Served) -> Served:
    first, *rest = chain.load(served.certificate)
    return replace(served, certificate=chain.pem([first]), carried=chain.pem(rest))


def between(sight: Survey) -> list[Row]:
    return [row for row in judge(sight) if row.role in (CLIENT_INTERMEDIATE, PEER_INTERMEDIATE)]


def report(sight: Survey) -> CertReport:
    return CertReport("demo", sight.now, judge(sight))


@pytest.mark.parametrize("outside", [False, True])
def test_intermediate_is_listed_for_the_laptop_each_disk_and_each_port(outside: bool) -> None:
    found = between(seen(held(outside=outside)))
    assert [(row.node, row.place) for row in found] == [
        ("-", "laptop"),
        *((node.name, place) for node in CLUSTER.nodes for place in ("disk", "wire:2379")),
    ]
    assert {row.role for row in found} == {CLIENT_INTERMEDIATE}
    assert {row.leaf.subject.split()[0] for row in found if row.leaf} == {"inner"}
    assert {(row.verdict, row.days) for row in found} == {(Validity.OK, 1000)}
    assert {row.signs for row in found} == {not outside}
    roots = [row for row in judge(seen(held(outside=outside))) if row.role == "client CA"]
    assert {row.signs for row in roots} == {outside}


def test_root_ca_alone_gives_no_intermediate_rows() -> None:
    assert between(seen(generation())) == []


@pytest.mark.parametrize(
    ("outside", "do"),
    [
        (False, "`rotate-certs --ca`"),
        (True, "ask the owner of the CA for a new intermediate, then run `rotate-certs --force`"),
    ],
)
def test_expiring_or_expired_intermediate_is_reported(outside: bool, do: str) -> None:
    sight = seen(held(outside=outside), 990 * DAY)
    found = between(sight)
    assert {(row.verdict, row.faults[0].fix) for row in found} == {(Validity.EXPIRING, do)}
    result = report(seen(held(outside=outside), 600 * DAY))
    assert {row.role for row in result.failing(500 * DAY)} >= {CLIENT_INTERMEDIATE}
    late = between(seen(held(outside=outside), 1001 * DAY))
    assert {row.verdict for row in late} == {Validity.EXPIRED}
    assert all(row.failing(timedelta()) for row in late)


def test_intermediate_is_named_as_the_first_to_expire() -> None:
    result = report(seen(held(days=200)))
    assert result.first
    assert result.first.role == CLIENT_INTERMEDIATE
    text = CertificatesView(result).text(plain)
    assert "first to expire: the client intermediate CA inner" in text
    assert "client intermediate  laptop, all nodes" in text


def test_intermediate_appears_in_metrics_and_json() -> None:
    result = report(seen(held()))
    text = metrics.exposition(result)
    end = int((BORN + 1000 * DAY).timestamp())
    lines = [line for line in text.splitlines() if 'role="client intermediate CA"' in line]
    ends = [line for line in lines if line.startswith("etcdctl_remote_ca_not_after_timestamp_seconds{")]
    assert len(ends) == 1 + 3 * 2
    assert all(line.endswith(f" {end}") for line in ends)
    assert len([line for line in lines if line.startswith("etcdctl_remote_ca_ok{")]) == len(ends)
    authorities = document(result)["authorities"]
    assert isinstance(authorities, list)
    assert sum(one["role"] == CLIENT_INTERMEDIATE for one in authorities) == len(ends)


def test_certificate_file_without_the_intermediate_is_reported() -> None:
    sight = seen(held())
    kept = sight.generation
    assert kept
    bare = chain.pem(chain.load(kept.credential("n2", Kind.SERVER).certificate_pem)[:1])
    wire = sight.nodes["n2"].wire
    assert wire
    sight = with_files(sight, "n2", {"server.crt": pki_file(bare)})
    sight = with_node(sight, "n2", wire=replace(wire, client=Served(bare, True, carried=b"")))
    found = {(row.node, row.place, row.verdict): row for row in between(sight) if row.faults}
    assert set(found) == {("n2", "disk", Validity.MISSING), ("n2", "wire:2379", Validity.MISSING)}
    disk, shown = found.values()
    assert "server.crt lacks this CA" in disk.faults[0].symptom
    assert "does not send this CA on port 2379" in shown.faults[0].symptom
    assert {row.faults[0].fix for row in found.values()} == {
        "`deploy` installs the files from the certificate store"
    }


def test_unobservable_intermediate_is_not_reported_as_missing() -> None:
    sight = healthy_certificates(held())
    wire = sight.nodes["n1"].wire
    assert wire
    sight = with_node(sight, "n1", wire=replace(wire, client=Served(error="Connection refused")))
    sight = replace(sight, nodes={name: node for name, node in sight.nodes.items() if name != "n3"})
    found = between(sight)
    assert {(row.node, row.place) for row in found} == {("-", "laptop"), ("n1", "disk"), ("n2", "disk")}
    assert not any(row.faults for row in found)


def test_intermediates_are_checked_without_a_local_store() -> None:
    found = between(replace(seen(held()), generation=None))
    assert len(found) == 3 * 2
    assert not any(row.faults for row in found)
