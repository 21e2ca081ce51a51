"""Cron's mail about the certificates of applications is true, and ends. `billing` has no `reload`."""

import pytest
from cryptography import x509

from etcdctl_remote.features.clients.steps import WriteFolder
from tests import exit_codes
from tests.simulation.passing_time import deployed_calendar

pytestmark = pytest.mark.slow

WRITE_FOLDER = WriteFolder.run  # saved at import, because a `Terminal` replaces it


@pytest.fixture
def site(tmp_path, monkeypatch):
    site = deployed_calendar(tmp_path, monkeypatch)
    monkeypatch.setattr(WriteFolder, "run", WRITE_FOLDER)
    site.terminal.edit(", reload: systemctl reload billing", "")
    site.terminal.must("deploy")
    return site


def mail(site):
    answer = site.cron("-o json")
    findings = answer.json()["findings"]
    assert answer.code == (exit_codes.FAILED if findings else 0)
    return {finding["code"]: str(finding) for finding in findings}


def verdicts(site, name):
    rows = site.terminal.run("certs -o json").json()["certificates"]
    return {row["verdict"] for row in rows if row["node"] == name} - {"revoked"}


@pytest.mark.parametrize("has_hosts", [True, False])
def test_a_renewal_that_the_application_may_miss_is_said_once_and_listed_until_the_end(site, has_hosts):
    if not has_hosts:
        site.terminal.edit(", hosts: [app1]", "")
        site.terminal.must("deploy")
    pem = max(site.terminal.folder.glob("certs/demo/issued/*/billing.crt")).read_bytes()
    end = x509.load_pem_x509_certificate(pem).not_valid_after_utc
    site.wait(days=300)

    ((code, text),) = mail(site).items()
    assert code == "client-not-reloaded"
    assert f"{end:%Y-%m-%d}" in text
    for days in (0, 64):
        site.wait(days=days)
        assert mail(site) == {}
        assert (verdicts(site, "billing"), verdicts(site, "pg")) == ({"ok", "former"}, {"ok"})
    site.terminal.must("certs --fail-within 30d")

    site.wait(days=2)
    assert verdicts(site, "billing") == {"ok"}


def test_a_certificate_of_certs_issue_is_named_until_a_week_after_its_end(site):
    site.terminal.must("certs.issue --name once --days 60")
    for days, codes in ((40, []), (15, ["certificate-expiring"]), (11, ["certificate-expired"]), (2, [])):
        site.wait(days=days)
        assert list(mail(site)) == codes
    site.terminal.must("certs --fail-within 30d")
