"""A dry run makes every check of the real run that only reads, and names the others."""

import pytest

from etcdctl_remote.engine.preflight import checks
from etcdctl_remote.engine.rollout import apply
from etcdctl_remote.errors import Refused
from etcdctl_remote.observed.host.findings import CheckResult, Grade
from tests import exit_codes
from tests.simulation.endings import deployed_site, node_line
from tests.simulation.site import SiteHost

pytestmark = pytest.mark.slow

SETTING = ("nodes:\n", "settings: {snapshot-count: 5000}\nnodes:\n")
NEW_NODE = (node_line("n3"), node_line("n3") + node_line("n4"))
EDITS = {
    "deploy": SETTING,
    "add-node": NEW_NODE,
    "replace-node --name n3 --with n4": NEW_NODE,
    "certs.revoke --serial abc": None,
}


@pytest.fixture
def terminal(tmp_path, monkeypatch):
    monkeypatch.setattr(apply, "check_availability", lambda *_: "")  # it would ask the mirror
    return deployed_site(tmp_path, monkeypatch, with_auth=False, rolling=True)


def assert_refused_alike(terminal, line, words):
    steps = len(terminal.world.done)
    for answer in (terminal.run(f"{line} --dry-run"), terminal.run(line)):
        assert answer.code == exit_codes.REFUSED, terminal.transcript[-2:]
        assert words in answer.err
    assert len(terminal.world.done) == steps


def fail_host_checks(monkeypatch):
    monkeypatch.setattr(checks, "run", lambda *_: [CheckResult("n1", "disk", Grade.FAIL, "it is full")])


@pytest.mark.parametrize("line", EDITS)
def test_a_failed_check_of_a_host_refuses_the_dry_run_too(terminal, line, monkeypatch):
    if edit := EDITS[line]:
        terminal.edit(*edit)
    fail_host_checks(monkeypatch)
    assert_refused_alike(terminal, line, "it is full")


@pytest.mark.parametrize("line", ["rotate-certs --ca", "rotate-certs --force", "add-node"])
def test_a_sudo_that_would_record_keys_refuses_the_dry_run_too(terminal, line, monkeypatch):
    def refuse(host):
        raise Refused(f"{host.name}: sudo records the input", "turn that off")

    if edit := EDITS.get(line):
        terminal.edit(*edit)
    monkeypatch.setattr(SiteHost, "refuse_recorded", refuse)
    assert_refused_alike(terminal, line, "private keys cannot be sent safely")


def test_plan_shows_the_differences_although_a_deploy_would_be_refused(terminal, monkeypatch):
    terminal.edit(*SETTING)
    fail_host_checks(monkeypatch)
    assert terminal.run("plan").code == exit_codes.CHANGES


def test_a_dry_run_names_the_check_that_has_to_write(terminal):
    terminal.edit(*SETTING)
    steps = len(terminal.world.done)
    trial = "whether etcd starts with the new unit and settings"
    assert terminal.must("deploy --dry-run -o json").json()["skipped_checks"] == [trial]
    assert f"note: only the real run checks {trial}" in terminal.must("deploy --dry-run").out
    assert len(terminal.world.done) == steps
    terminal.must("deploy")
    assert terminal.must("deploy --dry-run -o json").json()["skipped_checks"] == []


def test_a_dry_run_refuses_the_name_of_another_cluster(terminal):
    assert terminal.run("restart --dry-run --confirm other").code == exit_codes.USAGE
    for without_work in ("deploy --dry-run", "deploy"):
        assert terminal.run(without_work).code == 0
        assert terminal.run(f"{without_work} --confirm other").code == exit_codes.USAGE


def test_a_dry_run_fails_if_the_replacement_would_stop_for_an_application(terminal):
    terminal.must(f"certs.issue --name app --out {terminal.folder / 'app'}")
    answer = terminal.run("rotate-certs --ca --dry-run")
    assert (answer.code, "this run stops with exit code 4" in answer.out) == (exit_codes.FAILED, True)
    terminal.must("rotate-certs --ca --pause-before-leaves --dry-run")
