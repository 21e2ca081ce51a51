"""The textfile for Prometheus: its format, and how it is written.

The reports are about three nodes whose certificates were issued at the time `BORN`, for 365 days.
"""

import re
from dataclasses import replace
from datetime import timedelta
from pathlib import Path

import pytest

from etcdctl_remote.engine.session import prometheus
from etcdctl_remote.errors import UsageError
from etcdctl_remote.features.certificates import metrics
from etcdctl_remote.features.certificates.report_rows import judge
from etcdctl_remote.observed.certificates.report_model import CertReport, Row, Survey, Validity
from etcdctl_remote.values.finding import Finding
from etcdctl_remote.values.fix import run
from tests.unit.observed.certificates.certificate_states import BORN, healthy_certificates, with_files

# A label is name="value". In the value, a backslash, a quote and a newline must be escaped.
LABEL = r'[a-z_]+="(?:[^"\\\n]|\\[\\"n])*"'
# A sample has the form name{LABEL,…} NUMBER. The groups are the name, all labels, and the number.
LINE = re.compile(r"([a-z_]+)\{((?:" + LABEL + r",?)*)\} (-?\d+)")


def make_report(survey: Survey | None = None) -> CertReport:
    """Return the report on `survey`, by default healthy certificates, with one more host that is unreachable."""
    survey = survey or healthy_certificates()
    return CertReport("demo", BORN, judge(survey), unreachable={"n9": "gone"})


def parse_samples(text: str) -> dict[tuple[str, str], int]:
    """Return the values by metric and labels, and assert that each sample is well formed and unique."""
    values: dict[tuple[str, str], int] = {}
    for line in text.splitlines():
        if not line.startswith("#"):
            match = LINE.fullmatch(line)
            assert match, line
            name, labels, value = match.groups()
            assert (name, labels) not in values, line
            values[name, labels] = int(value)
    return values


def test_every_metric_has_help_and_type() -> None:
    text = metrics.exposition(make_report())
    names = {name for name, _ in parse_samples(text)}
    assert names == {f"etcdctl_remote_{name}" for name in metrics._HELP}
    for name in names:
        block = text[text.index(f"# HELP {name} ") :].splitlines()
        assert block[1] == f"# TYPE {name} gauge"
        assert block[2].startswith(f"{name}{{")
        assert text.count(f"# TYPE {name} ") == 1
    assert text.endswith("\n")


def test_expiry_dates_are_exported_as_unix_timestamps() -> None:
    values = parse_samples(metrics.exposition(make_report()))
    expiry_dates = {
        labels: value
        for (name, labels), value in values.items()
        if name.endswith("certificate_not_after_timestamp_seconds")
    }
    # Each of the 3 nodes has 3 certificates in the store, 3 on its disk, and 2 that its ports present (`wire:PORT`).
    assert len(expiry_dates) == 24
    assert set(expiry_dates.values()) == {int((BORN + timedelta(days=365)).timestamp())}
    assert sum('place="wire:2380"' in labels for labels in expiry_dates) == 3
    assert all(
        'subject="etcd' in labels and re.search(r'serial="[0-9a-f]+"', labels) for labels in expiry_dates
    )
    last_run = values["etcdctl_remote_certs_last_run_timestamp_seconds", 'cluster="demo"']
    assert last_run == int(BORN.timestamp())
    assert values["etcdctl_remote_certs_unreachable_hosts", 'cluster="demo"'] == 1


def test_missing_certificate_sets_the_ok_metric_to_zero() -> None:
    # n1 lacks its server certificate. After 300 days the others are still valid.
    lost = with_files(healthy_certificates(), "n1", {"server.crt": None})
    values = parse_samples(metrics.exposition(make_report(replace(lost, now=BORN + timedelta(days=300)))))
    bad = [
        labels for (name, labels), value in values.items() if name.endswith("certificate_ok") and value == 0
    ]
    assert bad == ['cluster="demo",node="n1",role="server",place="disk"']
    # Of the usual 24 expiry dates, only that of the missing file is absent.
    assert len([name for name, _ in values if name.endswith("certificate_not_after_timestamp_seconds")]) == 23


def test_two_cas_with_the_same_labels_give_one_sample() -> None:
    """A duplicate label set invalidates the whole file, so only the worse result is written."""
    good = Row("n1", role="peer CA", place="disk")
    bad = replace(good, faults=(Finding(Validity.MISSING, "x"),))
    rows = (good, bad, good)
    values = parse_samples(metrics.exposition(CertReport("demo", BORN, rows)))
    assert values["etcdctl_remote_ca_ok", 'cluster="demo",node="n1",role="peer CA",place="disk"'] == 0


def test_labels_are_escaped() -> None:
    text = metrics.exposition(CertReport('a"b\\c\nd', BORN, rows=()))
    assert 'cluster="a\\"b\\\\c\\nd"' in text
    assert parse_samples(text)


def test_metrics_file_is_replaced_atomically(tmp_path: Path) -> None:
    file = tmp_path / "etcd.prom"
    file.write_text("# HELP etcdctl_remote_old\n")
    prometheus.require_writable(file)
    metrics.write(file, make_report())
    assert file.read_text("utf-8") == metrics.exposition(make_report())
    assert file.stat().st_mode & 0o777 == 0o644
    assert [path.name for path in tmp_path.iterdir()] == ["etcd.prom"]


def test_unwritable_metrics_file_is_a_usage_error(tmp_path: Path) -> None:
    with pytest.raises(UsageError, match="it is a directory"):
        prometheus.require_writable(tmp_path)
    with pytest.raises(UsageError, match="there is no directory"):
        prometheus.require_writable(tmp_path / "none" / "x.prom")
    with pytest.raises(UsageError, match="there is no directory"):
        prometheus.require_writable(Path("/dev/null/x.prom"))
    (tmp_path / "x.prom").mkdir()
    with pytest.raises(UsageError, match=r"--metrics .*x\.prom: it is a directory"):
        metrics.write(tmp_path / "x.prom", make_report())
    assert [path.name for path in tmp_path.iterdir()] == ["x.prom"]


def test_a_port_that_shows_no_certificate_is_not_reported_as_a_wrong_one() -> None:
    stopped = Row(
        "n2", "server", "wire:2379", faults=(Finding(Validity.NOT_SEEN, "etcd is not running", run("start")),)
    )
    assert "certificate_ok{" not in metrics.exposition(CertReport("demo", BORN, (stopped,), unreachable={}))
