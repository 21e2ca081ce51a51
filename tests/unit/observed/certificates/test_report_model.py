"""Every verdict on certificates: its cause, its text and its advice.

A *survey* is all that the task `certs` has seen: the local store (its `generation`), and the files and ports of each
node. `judge` makes one row for each certificate in each *place*: "laptop" (the store), "disk", or "wire:PORT" (what the
port serves). `BORN` is the time at which all certificates were issued. `judged_rows` maps (node, role, place) to the
row, with the node "-" for a CA in the store. `fault_text` writes a fault as `VERDICT: SYMPTOM → FIX`. `issue_leaf` and
`with_leaf` concern n1 by default.
"""

from dataclasses import replace
from datetime import timedelta

import pytest

from etcdctl_remote.features.certificates.report_rows import judge
from etcdctl_remote.observed.certificates.report_model import MILD, SEVERITY, CertReport, Validity
from etcdctl_remote.observed.member.member_state import Served, Wire
from etcdctl_remote.pki.authority import Credential
from etcdctl_remote.pki.clients.issued import Issued
from etcdctl_remote.pki.inspect import read_leaf
from etcdctl_remote.pki.profiles import Kind
from tests.unit.observed.certificates.certificate_states import (
    BORN,
    CLUSTER,
    DAY,
    OTHER_CA,
    bad_verdicts,
    fault_text,
    generation,
    healthy_certificates,
    intermediate,
    issue_leaf,
    judged_rows,
    with_files,
    with_leaf,
    with_node,
    with_stored_leaf,
)


def test_healthy_cluster_has_no_faults() -> None:
    rows = judge(healthy_certificates())
    assert [row for row in rows if row.faults] == []
    # Two CAs are each on the laptop and on three nodes.
    assert len([row for row in rows if row.authority]) == 2 * (1 + 3)
    # Three nodes have three leaves each on the laptop and on their disks, and two each on their ports.
    assert len([row for row in rows if not row.authority]) == 9 + 9 + 6
    assert {row.role for row in rows if row.signs} == {"client CA", "peer CA"}
    assert {row.days for row in rows if not row.authority} == {365}
    # The CAs come first.
    assert [row.authority for row in rows] == sorted((row.authority for row in rows), reverse=True)


# -- dates -----------------------------------------------------------------------------------


@pytest.mark.parametrize(
    # A leaf lasts 365 days. `days` is its age, and `within` the operator's limit for the days that are left.
    # Without that limit, a leaf is expiring at 250 days, but not yet at 200.
    ("days", "within", "verdict"),
    [
        (200, None, "ok"),
        (250, None, "expiring"),
        (250, 100, "ok"),
        (250, 120, "expiring"),
        (365, None, "expired"),
        (400, 10, "expired"),
    ],
)
def test_leaf_is_ok_expiring_or_expired_by_its_remaining_days(
    days: int, within: int | None, verdict: str
) -> None:
    survey = replace(
        healthy_certificates(now=BORN + days * DAY), within=None if within is None else within * DAY
    )
    for place in ("laptop", "disk", "wire:2380"):
        row = judged_rows(survey)["n2", "peer", place]
        assert str(row.verdict) == verdict
        assert row.days == 365 - days
        assert [str(fault.fix) for fault in row.faults] == (["run `rotate-certs`"] if verdict != "ok" else [])


def test_a_ca_is_due_when_its_leaves_would_be_cut_short() -> None:
    assert not any(row.faults for row in judge(healthy_certificates(now=BORN + 200 * DAY)))

    late = BORN + 3300 * DAY  # the CA has 350 days left, and no leaf outlasts it
    # n1 gets a new leaf at that time. It asks for 900 days, and gets the CA's 350.
    leaf = issue_leaf(Kind.SERVER, at=late, days=900)
    fresh_leaf = with_leaf(healthy_certificates(with_stored_leaf(Kind.SERVER, leaf), late), Kind.SERVER, leaf)
    row = judged_rows(fresh_leaf)["n1", "server", "disk"]
    assert str(row.verdict) == "ok"

    # 250 days later the leaf is expiring too, and only a new CA helps.
    ending = judged_rows(replace(fresh_leaf, now=late + 250 * DAY))
    assert fault_text(ending["n1", "server", "disk"]).endswith("in 100 days → run `rotate-certs --ca`")
    assert fault_text(ending["-", "client CA", "laptop"]).endswith("→ run `rotate-certs --ca`")
    assert fault_text(judged_rows(fresh_leaf)["n1", "client CA", "disk"]).startswith("expiring")


def test_lagging_node_clock_makes_certificates_not_yet_valid_there() -> None:
    rows = judged_rows(with_node(healthy_certificates(), "n2", clock_ahead=-DAY))
    for role, place in (("server", "disk"), ("peer", "wire:2380"), ("client CA", "disk")):
        assert str(rows["n2", role, place].verdict) == "not yet valid"
        assert "by the clock of n2, which shows 2030-05-16 12:00 UTC → correct the clock of n2" in fault_text(
            rows["n2", role, place]
        )
    assert not rows["n2", "server", "laptop"].faults
    assert not rows["n1", "server", "disk"].faults


def test_node_clock_far_ahead_makes_certificates_expired_there() -> None:
    rows = judged_rows(with_node(healthy_certificates(), "n2", clock_ahead=366 * DAY))
    assert "expired by the clock of n2" in fault_text(rows["n2", "server", "wire:2379"])
    assert str(rows["n2", "server", "wire:2379"].faults[0].fix) == "correct the clock of n2"
    assert not rows["n2", "server", "laptop"].faults


def test_small_or_unknown_clock_skew_is_ignored() -> None:
    assert bad_verdicts(with_node(healthy_certificates(), "n1", clock_ahead=timedelta(seconds=-200))) == {}
    assert bad_verdicts(with_node(healthy_certificates(), "n1", clock_ahead=None)) == {}


def test_certificate_dated_in_the_future_is_not_yet_valid() -> None:
    survey = with_leaf(healthy_certificates(), Kind.SERVER, issue_leaf(Kind.SERVER, at=BORN + 2 * DAY))
    row = judged_rows(survey)["n1", "server", "disk"]
    assert str(row.verdict) == "not yet valid"
    assert "check the clocks" in str(row.faults[0].fix)


# -- content ---------------------------------------------------------------------------------


def test_missing_names_are_reported_and_extra_names_ignored() -> None:
    survey = with_leaf(
        healthy_certificates(), Kind.PEER, issue_leaf(Kind.PEER, dns=("n1", "more"), addresses=())
    )
    row = judged_rows(survey)["n1", "peer", "wire:2380"]
    assert (
        "wrong names: it lacks 10.0.0.1 → run `deploy`, which installs the files from the certificate store"
        in fault_text(row)
    )
    assert [str(fault.code) for fault in row.faults] == ["wrong names", "differs from laptop"]
    assert "more" not in fault_text(row)

    # The inventory has a name that no certificate has yet.
    node = replace(CLUSTER.nodes[0], names=("new.example",))
    wider = replace(healthy_certificates(), cluster=replace(CLUSTER, nodes=(node, *CLUSTER.nodes[1:])))
    assert (
        fault_text(judged_rows(wider)["n1", "server", "disk"])
        == "wrong names: it lacks new.example → run `rotate-certs`"
    )

    # The inventory names an interface, whose address was not looked up.
    by_interface = replace(CLUSTER.nodes[0], address=None, interface="eth0")
    unknown = replace(
        healthy_certificates(), cluster=replace(CLUSTER, nodes=(by_interface, *CLUSTER.nodes[1:]))
    )
    assert bad_verdicts(unknown) == {}, "an unknown address is not reported as missing"


def test_peer_certificate_without_client_usage_is_reported() -> None:
    """A peer certificate for servers only: the cluster would never form."""
    survey = with_leaf(healthy_certificates(), Kind.PEER, issue_leaf(Kind.PEER, usages=("server",)))
    assert "wrong usages: it cannot be used as a client certificate" in fault_text(
        judged_rows(survey)["n1", "peer", "disk"]
    )


def test_untrusted_issuer_is_reported() -> None:
    survey = with_leaf(healthy_certificates(), Kind.SERVER, issue_leaf(Kind.SERVER, ca=OTHER_CA))
    row = judged_rows(survey)["n1", "server", "wire:2379"]
    assert row.verdict is Validity.WRONG_ISSUER
    assert f"{OTHER_CA.common_name} is not in the certificate store or in ca.crt of n1" in fault_text(row)


def test_leaf_of_the_previous_ca_gets_advice_to_rotate() -> None:
    """The store has a new client CA, and its bundle trusts both. The leaves are still those of the old one."""
    stored = generation()
    new = replace(stored.authorities, client=OTHER_CA)
    both = stored.ca_bundle + OTHER_CA.certificate
    survey = healthy_certificates(replace(stored, authorities=new, ca_bundle=both))
    rows = judged_rows(survey)
    assert f", but the current CA is {OTHER_CA.common_name} → run `rotate-certs`" in fault_text(
        rows["n1", "server", "disk"]
    )
    assert not rows["n1", "peer", "disk"].faults
    signing = {
        row.leaf.subject for row in judge(survey) if row.signs and row.role == "client CA" and row.leaf
    }
    assert signing == {OTHER_CA.common_name}


def test_an_intermediate_in_the_file_leads_to_the_ca() -> None:
    """The certificates that follow the leaf in its file count for the chain."""
    survey = healthy_certificates()
    inner, chain = intermediate(generation().authorities.client)
    leaf = issue_leaf(Kind.SERVER, ca=inner)
    whole = Credential(leaf.certificate_pem + chain, leaf.key_pem)
    stored = with_stored_leaf(Kind.SERVER, whole)
    stored = replace(stored, authorities=replace(stored.authorities, client=inner))
    rows = judged_rows(with_leaf(healthy_certificates(stored), Kind.SERVER, whole))
    for place in ("laptop", "disk"):
        assert not rows["n1", "server", place].faults, fault_text(rows["n1", "server", place])

    # Without the intermediate, the same leaf has an unknown issuer.
    bare = with_node(
        with_leaf(survey, Kind.SERVER, leaf),
        "n1",
        wire=Wire(Served(leaf.certificate_pem, accepted=True), Served()),
    )
    assert judged_rows(bare)["n1", "server", "disk"].verdict is Validity.WRONG_ISSUER


# -- what was not seen -----------------------------------------------------------------------


def test_unreachable_hosts_certificates_are_reported_as_not_seen() -> None:
    survey = healthy_certificates()
    nodes = {name: certificates for name, certificates in survey.nodes.items() if name != "n3"}
    rows = judged_rows(replace(survey, nodes=nodes, unreachable={"n3": "no route to host"}))
    rows_of_n3 = [row for (node, _, place), row in rows.items() if node == "n3" and place != "laptop"]
    assert len(rows_of_n3) == 2 + 3 + 2  # two CAs and three leaves on the disk, and two ports
    assert {fault_text(row) for row in rows_of_n3} == {"not seen: no route to host → make n3 reachable"}
    assert not rows["n3", "server", "laptop"].faults


def test_stopped_members_disk_is_checked_and_its_ports_are_not_seen() -> None:
    closed = Wire(Served(error="Connection refused"), Served(error="Connection refused"))
    rows = judged_rows(with_node(healthy_certificates(), "n1", running=False, wire=closed))
    assert fault_text(rows["n1", "peer", "wire:2380"]) == (
        "not seen: etcd is not running → see `logs --node n1`, then run `start`"
    )
    assert not rows["n1", "peer", "disk"].faults


def test_host_without_etcd_gets_advice_to_deploy() -> None:
    closed = Wire(Served(error="Connection refused"), Served(error="Connection refused"))
    rows = judged_rows(with_node(healthy_certificates(), "n1", files={}, running=False, wire=closed))
    for role, place in (("server", "disk"), ("client CA", "disk"), ("peer", "wire:2380")):
        assert "etcd is not installed on n1 → run `deploy`" in fault_text(rows["n1", role, place])


@pytest.mark.parametrize(
    ("error", "closed"), [("tlsv1 alert unknown ca", False), ("it closed the connection", True)]
)
def test_client_certificate_refused_by_a_member_is_reported(error: str, closed: bool) -> None:
    wire = healthy_certificates().nodes["n1"].wire
    assert wire
    refusing = replace(wire.client, accepted=False, error=error, closed=closed, sent_tls_alert=not closed)
    survey = with_node(healthy_certificates(), "n1", wire=replace(wire, client=refusing))
    assert bad_verdicts(survey) == {("n1", "client", "laptop"): "refused"}
    assert f"n1 refuses it on port 2379: {error}" in fault_text(judged_rows(survey)["n1", "client", "laptop"])


def test_without_a_local_store_issuers_are_checked_against_the_node() -> None:
    survey = replace(healthy_certificates(), generation=None)
    assert bad_verdicts(survey) == {}
    assert "laptop" not in {place for _, _, place in judged_rows(survey)}
    of_other_ca = with_leaf(survey, Kind.SERVER, issue_leaf(Kind.SERVER, ca=OTHER_CA))
    assert judged_rows(of_other_ca)["n1", "server", "disk"].verdict is Validity.WRONG_ISSUER


def test_leaf_that_was_never_issued_is_reported_as_missing() -> None:
    stored = generation()
    fewer = {slot: leaf for slot, leaf in stored.leaves.items() if slot != ("n2", Kind.PEER)}
    survey = replace(healthy_certificates(), generation=replace(stored, leaves=fewer))
    row = judged_rows(survey)["n2", "peer", "laptop"]
    assert fault_text(row) == "missing: it was never issued → run `deploy`"


# -- the whole report ------------------------------------------------------------------------


def test_faults_are_sorted_by_severity() -> None:
    pair = issue_leaf(Kind.SERVER, ca=OTHER_CA, at=BORN, dns=("x",), addresses=(), days=10)
    survey = replace(with_leaf(healthy_certificates(), Kind.SERVER, pair), now=BORN + 20 * DAY)
    row = judged_rows(survey)["n1", "server", "disk"]
    assert [str(fault.code) for fault in row.faults] == [
        "expired",
        "wrong issuer",
        "wrong names",
        "differs from laptop",
    ]
    assert SEVERITY[Validity.EXPIRED] == max(SEVERITY.values())


def application(name: str, credential: Credential) -> Issued:
    """Return the record of a certificate that `certs.issue` has issued for an application."""
    pem = credential.certificate_pem
    return Issued(
        number="",
        name=name,
        kind="",
        authority="",
        certificate_pem=pem,
        key_pem=credential.key_pem,
        leaf=read_leaf(pem),
    )


def test_application_certificates_are_judged_by_dates_and_current_ca() -> None:
    good = issue_leaf(Kind.CLIENT, days=30)
    of_other_ca = issue_leaf(Kind.CLIENT, ca=OTHER_CA)
    applications = (application("billing", good), application("old", of_other_ca))
    survey = replace(healthy_certificates(now=BORN + 25 * DAY), applications=applications)

    rows = judged_rows(survey)
    assert fault_text(rows["billing", "application", "laptop"]).endswith("→ run `certs.issue --name billing`")
    old = rows["old", "application", "laptop"]
    # A certificate of a former CA is still listed, but its expiry does not matter.
    assert (old.verdict, old.is_withdrawn, old.failing(4000 * DAY)) == (Validity.RETIRED, True, False)

    # Once the former CA's certificate has expired, it is no longer listed.
    assert ("old", "application", "laptop") not in judged_rows(replace(survey, now=BORN + 4000 * DAY))
    # Another one is listed for a week after its end.
    assert ("billing", "application", "laptop") in judged_rows(replace(survey, now=BORN + 36 * DAY))
    assert ("billing", "application", "laptop") not in judged_rows(replace(survey, now=BORN + 38 * DAY))


def test_advice_repeats_the_requested_expiry_window() -> None:
    (fault,) = judged_rows(replace(healthy_certificates(), within=400 * DAY))["n1", "server", "disk"].faults
    assert (fault.code, str(fault.fix)) == (Validity.EXPIRING, "run `rotate-certs --within 400d`")


def test_report_gives_the_first_expiry_and_the_failing_rows() -> None:
    survey = healthy_certificates(now=BORN + 300 * DAY)
    report = CertReport("demo", survey.now, judge(survey))
    assert report.first_to_expire
    assert (report.first_to_expire.role, report.first_to_expire.days) == ("server", 365 - 300)
    # `failing(span)` lists the rows that are broken or expire within that span. The leaves have 65 days left.
    assert report.failing(64 * DAY) == ()
    assert len(report.failing(65 * DAY)) == 24  # all leaves in all places
    assert report.verdict is Validity.EXPIRING
    assert report.verdict in MILD  # no failure by itself

    broken = judge(with_files(survey, "n1", {"server.crt": None}))
    assert len(CertReport("demo", survey.now, broken).failing(timedelta())) == 1
    assert not CertReport("demo", survey.now, ()).deployed  # a report without rows
