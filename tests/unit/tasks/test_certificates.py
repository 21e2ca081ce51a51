"""The task `certs`, from its flags to its exit code. A fixed report stands in for the look at the hosts."""

import json
from dataclasses import replace
from pathlib import Path

import pytest
from invoke.context import Context
from invoke.exceptions import Exit

from etcdctl_remote.features.certificates.report_rows import judge
from etcdctl_remote.observed.certificates.report_model import CertReport, Survey
from etcdctl_remote.tasks import certificates
from tests import exit_codes
from tests.unit.observed.certificates.certificate_states import healthy_certificates, with_files
from tests.unit.program import run


def report_of(survey: Survey) -> CertReport:
    return CertReport("demo", survey.now, judge(survey))


FINE = report_of(healthy_certificates())
BROKEN = report_of(with_files(healthy_certificates(), "n1", {"server.crt": None}))  # the file is missing
WITH_UNREACHABLE_HOST = replace(FINE, unreachable={"n3": "no route to host"})


@pytest.mark.parametrize(
    # Only --fail-within turns a bad or expiring certificate into exit 1. An unreachable host always gives 3.
    ("report", "flags", "code"),
    [
        (FINE, {}, 0),
        (FINE, {"fail_within": "30d"}, 0),
        (FINE, {"fail_within": "365d"}, exit_codes.FAILED),
        (FINE, {"within": "365d"}, 0),
        (BROKEN, {}, 0),
        (BROKEN, {"fail_within": "0d"}, exit_codes.FAILED),
        (replace(FINE, damaged="no"), {"fail_within": "0d"}, exit_codes.FAILED),  # the store cannot be read
        (WITH_UNREACHABLE_HOST, {}, exit_codes.UNREACHABLE),
        (WITH_UNREACHABLE_HOST, {"fail_within": "365d"}, exit_codes.UNREACHABLE),
    ],
)
def test_exit_code_follows_the_report_and_json_is_always_printed(
    report: CertReport,
    flags: dict[str, str],
    code: int,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> None:
    monkeypatch.setattr(certificates, "look", lambda *_: report)
    exit_code = 0
    try:
        certificates.certs_list(Context(), output="json", **flags)
    except Exit as end:
        exit_code = end.code
    assert exit_code == code
    assert len(json.loads(capsys.readouterr().out)["certificates"]) == 24  # all rows of the report


def test_metrics_are_written_even_with_an_unreachable_host(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Otherwise a dead host would suppress the alert about itself."""
    monkeypatch.setattr(certificates, "look", lambda *_: WITH_UNREACHABLE_HOST)
    with pytest.raises(Exit):
        certificates.certs_list(Context(), metrics=str(tmp_path / "x.prom"))
    metrics = (tmp_path / "x.prom").read_text("utf-8")
    assert 'etcdctl_remote_certs_unreachable_hosts{cluster="demo"} 1' in metrics


def test_all_invalid_flags_are_reported_together(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(certificates, "look", lambda *_: pytest.fail("it looked"))
    with pytest.raises(Exit) as caught:
        certificates.certs_list(Context(), within="x", fail_within="3", metrics=str(tmp_path))
    assert caught.value.code == exit_codes.USAGE
    stderr = capsys.readouterr().err
    for mistake in ("--within 'x'", "--fail-within '3'", f"--metrics {tmp_path}: it is a directory"):
        assert mistake in stderr


def test_negative_duration_is_a_usage_error(tmp_path: Path) -> None:
    process = run("certs", "--within", "-5d", "-o", "json", folder=tmp_path)
    assert process.returncode == exit_codes.USAGE
    assert "--within '-5d' is not a duration" in json.loads(process.stdout)["error"]


@pytest.mark.parametrize("name", ["certs", "certs.list"])
def test_certs_and_certs_list_take_the_same_flags(name: str, tmp_path: Path) -> None:
    process = run(name, "--fail-within", "soon", "-o", "json", folder=tmp_path)
    assert process.returncode == exit_codes.USAGE
    assert "'soon' is not a duration" in json.loads(process.stdout)["error"]
