"""`status`, `health` and `check` as they are shown.

Each test builds a result by hand and renders it: as `plain` text, with `ansi` colours, or as the JSON *document*.
"""

import json
from dataclasses import replace
from typing import Any

import pytest

from etcdctl_remote.console.terminal.style import ansi, plain
from etcdctl_remote.features.status.health import _with_fault
from etcdctl_remote.features.status.report import Status
from etcdctl_remote.features.status.views import reports
from etcdctl_remote.features.status.views.health import health_document, health_table
from etcdctl_remote.observed.health import EndpointHealth, HealthReport, StatusRow
from etcdctl_remote.observed.host.findings import CheckResult, Grade, document
from etcdctl_remote.observed.member.etcdctl import milliseconds
from etcdctl_remote.values.codes import Coded
from etcdctl_remote.values.finding import Finding, Layer

# `tolerates` is how many more voters may be lost; -1 means no quorum, and None unknown.
STATUS = Status(
    "demo",
    cluster_id=0xC1,
    version="3.6.14",
    leader="n1",
    tolerates=0,
    members=(
        StatusRow(
            "n1",
            0xA1,
            "leader",
            version="3.6.14",
            db_size=20480,
            db_in_use=16384,
            raft_term=3,
            raft_index=1000,
            applied_lag=0,
            cert_days=365,
        ),
        StatusRow(
            "n2",
            0xA2,
            "voter",
            version="3.6.14",
            db_size=26214400,
            db_in_use=16384,
            raft_term=3,
            raft_index=998,
            applied_lag=2,
            alarms=("NOSPACE",),
            cert_days=12,
        ),
        StatusRow("n3", 0xA3, "unreachable", error=Coded("unreachable", "timed out")),
        StatusRow(None, 0xA4, "unstarted", error="a stranger"),
    ),
    findings=(Finding("behind", "do something"),),
    unhealthy=("n3",),
)
# A cluster of which only the unreachable n3 is listed.
UNREACHABLE_ROW = STATUS.members[2]
NO_QUORUM = Status(
    "demo", cluster_id=None, version=None, leader=None, tolerates=-1, members=(UNREACHABLE_ROW,)
)

STATUS_TEXT = """\
demo is degraded: see n3 below
demo, cluster id c1, etcd 3.6.14, leader n1
NODE  MEMBER ID  ROLE         VERSION  DB SIZE  IN USE  TERM  INDEX  LAG  ALARMS   CERT DAYS  ERROR
n1    a1         leader       3.6.14    20 KiB  16 KiB     3   1000    0  none           365
n2    a2         voter        3.6.14    25 MiB  16 KiB     3    998    2  NOSPACE         12
n3    a3         unreachable  -              -       -     -      -    -  -                -  timed out
-     a4         unstarted    -              -       -     -      -    -  -                -  a stranger
no spare member: one more failure stops the cluster

→ do something"""


def test_status_is_one_table() -> None:
    assert reports.status_table(STATUS).text(plain) == STATUS_TEXT


def test_status_of_a_healthy_cluster_has_no_error_column() -> None:
    healthy = Status(
        "demo", cluster_id=1, version="3.6.14", leader="n1", tolerates=1, members=STATUS.members[:1]
    )
    lines = reports.status_table(healthy).text(plain).splitlines()
    assert lines[2].endswith("CERT DAYS")
    assert lines[-1] == "tolerates the loss of 1 more member"


def test_a_column_without_any_value_is_left_out() -> None:
    text = reports.status_table(NO_QUORUM).text(plain)
    assert text.splitlines()[2].split() == ["NODE", "MEMBER", "ID", "ROLE", "ERROR"]


def test_lost_quorum_is_shown_as_cluster_down() -> None:
    text = reports.status_table(NO_QUORUM).text(plain)
    assert text.splitlines()[:2] == ["demo is down", "demo, no cluster id seen, no version seen, no leader"]
    assert text.splitlines()[-1] == (
        "there is no quorum: the cluster accepts no writes until a majority of the members is healthy"
    )


def test_unknown_quorum_is_not_shown_as_lost() -> None:
    denied = StatusRow("n1", 0xA1, "unknown", denied=True)
    for row, why in ((denied, "etcd's auth denies the request"), (UNREACHABLE_ROW, "n3 cannot be reached")):
        text = reports.status_table(
            Status("demo", cluster_id=0xC1, version=None, leader=None, tolerates=None, members=(row,))
        ).text(plain)
        assert text.splitlines()[:2] == [
            "demo cannot be checked: it may be healthy or down",
            "demo, cluster id c1, no version seen, no leader seen",
        ]
        assert text.splitlines()[-1] == f"cannot tell whether there is a quorum: {why}"


def test_trouble_is_red_on_a_terminal() -> None:
    due = Finding("certificate-expiring", "renew it", nodes=("n2",), layer=Layer.WARNING)
    text = reports.status_table(replace(STATUS, findings=(due,))).text(ansi)
    assert "\x1b[31m12" not in reports.status_table(STATUS).text(ansi), "a short-lived one that is not due"
    # The escape code 32 is green, and 31 is red.
    assert "\x1b[32mleader\x1b[0m" in text
    for red in ("unreachable", "NOSPACE", "12"):  # 12: the days left of n2's certificate
        assert f"\x1b[31m{red}\x1b[0m" in text


def test_status_json_has_hex_ids_and_null_for_unknown_values() -> None:
    document = reports.status_document(STATUS)
    assert json.loads(json.dumps(document)) == document
    assert {key: document[key] for key in ("cluster", "cluster_id", "version", "leader", "tolerates")} == {
        "cluster": "demo",
        "cluster_id": "c1",
        "version": "3.6.14",
        "leader": "n1",
        "tolerates": 0,
    }
    members = document["members"]
    assert isinstance(members, list)
    assert members[1] == {
        "node": "n2",
        "id": "a2",
        "role": "voter",
        "version": "3.6.14",
        "db_size": 26214400,
        "db_in_use": 16384,
        "raft_term": 3,
        "raft_index": 998,
        "applied_lag": 2,
        "alarms": ["NOSPACE"],
        "cert_days": 12,
        "error": None,
        "error_code": None,
        "denied": False,
        "quota": None,
        "endpoint": None,
    }
    unreachable, stranger = members[2:]
    assert (unreachable["error"], unreachable["error_code"]) == ("timed out", "unreachable")
    assert (document["advice"], document["advice_codes"]) == (["do something"], ["behind"])
    assert (stranger["node"], unreachable["version"]) == (None, None)


HEALTH = HealthReport(
    "demo",
    (
        EndpointHealth("n1", "https://172.27.129.105:2379", healthy=True, took_ms=2.192932),
        EndpointHealth(
            "n2",
            "https://172.27.129.111:2379",
            healthy=False,
            took_ms=5000.1,
            error=Coded("timed-out", "context deadline exceeded"),
        ),
        EndpointHealth(
            "n3",
            "https://172.27.129.112:2379",
            healthy=False,
            took_ms=None,
            error=Coded("unhealthy", "Active Alarm(s): NOSPACE "),
        ),
    ),
)


def test_health_output_matches_etcdctl_endpoint_health() -> None:
    """Line for line what `etcdctl endpoint health` prints (printer_simple.go)."""
    assert health_table(HEALTH).text(plain) == (
        "https://172.27.129.105:2379 is healthy: successfully committed proposal: took = 2.192932ms\n"
        "https://172.27.129.111:2379 is unhealthy: failed to commit proposal: context deadline exceeded\n"
        "https://172.27.129.112:2379 is unhealthy: failed to commit proposal: Active Alarm(s): NOSPACE"
    )


@pytest.mark.parametrize("took", ["812.4µs", "2.192932ms", "1.000000001s", "5.0123s"])
def test_duration_is_formatted_as_etcdctl_does(took: str) -> None:
    health = HealthReport(
        "demo", (EndpointHealth("n1", "https://a:2379", healthy=True, took_ms=milliseconds(took)),)
    )
    assert health_table(health).text(plain).endswith(f"took = {took}")


def test_unchecked_member_is_not_shown_as_a_failed_proposal() -> None:
    health = HealthReport(
        "demo",
        (EndpointHealth("n1", "https://a:2379", healthy=False, took_ms=None, error="no sudo", asked=False),),
    )
    assert health_table(health).text(plain) == ("https://a:2379 is unhealthy: could not be checked: no sudo")


def test_health_json_lists_every_endpoint() -> None:
    assert health_document(HEALTH) == {
        "cluster": "demo",
        "healthy": False,
        "endpoints": [
            {
                "node": "n1",
                "endpoint": "https://172.27.129.105:2379",
                "healthy": True,
                "took_ms": 2.192932,
                "error": None,
                "error_code": None,
                "asked_at": None,
            },
            {
                "node": "n2",
                "endpoint": "https://172.27.129.111:2379",
                "healthy": False,
                "took_ms": 5000.1,
                "error": "context deadline exceeded",
                "error_code": "timed-out",
                "asked_at": None,
            },
            {
                "node": "n3",
                "endpoint": "https://172.27.129.112:2379",
                "healthy": False,
                "took_ms": None,
                "error": "Active Alarm(s): NOSPACE ",
                "error_code": "unhealthy",
                "asked_at": None,
            },
        ],
    }


def test_health_names_the_url_that_it_asked_if_that_is_another() -> None:
    endpoint = EndpointHealth(
        "n1", "https://a:2379", healthy=True, took_ms=2.0, asked_at="https://127.0.0.1:2379"
    )
    assert (
        health_table(HealthReport("demo", (endpoint,)))
        .text(plain)
        .endswith("(asked at https://127.0.0.1:2379)")
    )


def test_check_lists_failures_last() -> None:
    findings = (
        CheckResult("n1", "disk", Grade.FAIL, "1 GiB free, 2 needed"),
        CheckResult("n1", "ssh", Grade.PASS, "ops@10.0.0.11"),
        CheckResult("n2", "clock", Grade.WARN, "0.7 s ahead"),
    )
    assert reports.findings_table(findings).text(plain) == (
        "NODE  CHECK  RESULT  MESSAGE\n"
        "n1    ssh    pass    ops@10.0.0.11\n"
        "n2    clock  warn    0.7 s ahead\n"
        "n1    disk   fail    1 GiB free, 2 needed\n"
        "1 passed, 1 warned, 1 failed on n1"
    )
    # With only the check that passed, the summary is green.
    assert (
        reports.findings_table(findings[1:2])
        .text(ansi)
        .endswith("\x1b[32m1 passed, 0 warned, 0 failed\x1b[0m")
    )


def test_suggested_inventory_lines_keep_their_indentation() -> None:
    """Indentation matters in YAML. The JSON has these lines too."""
    # The lines that the finding about the latency suggests for the inventory.
    lines = ("settings:", "  heartbeat-interval: 200")
    findings = (
        CheckResult("n1", "latency", Grade.WARN, "far", lines=lines),
        CheckResult("n2", "ssh", Grade.PASS, "in"),
    )
    table_lines = reports.findings_table(findings).text(plain).splitlines()
    assert table_lines[-3:] == [*lines, "1 passed, 1 warned, 0 failed"]
    rows: Any = document(findings)["result"]
    assert [row.get("lines") for row in rows] == [None, list(lines)]


@pytest.mark.parametrize(
    ("code", "lead"), [("data-differs", ""), ("no-writes", "failed to commit proposal: ")]
)
def test_health_says_failed_to_commit_only_of_a_fault_that_stops_writes(code, lead) -> None:
    fault = Finding(code, "its fault")
    endpoint = _with_fault(EndpointHealth("n1", "https://a:2379", healthy=True), {"n1": fault})
    text = health_table(HealthReport("demo", (endpoint,))).text(plain)
    assert text == f"https://a:2379 is unhealthy: {lead}its fault"


def test_a_broken_link_does_not_make_every_failure_an_outage() -> None:
    links = {("n1", "n2"): "refused", ("n2", "n1"): "ok"}
    unlinked = replace(STATUS, members=STATUS.members[:2], links=links)
    assert "one more failure can stop the cluster" in reports.status_table(unlinked).text(plain)
