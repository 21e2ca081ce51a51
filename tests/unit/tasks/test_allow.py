"""Scripts on a simulated site: `--confirm` is enough for routine work, and never for a surprise."""

import re

import pytest

from etcdctl_remote.values.dangers import Circumstance, allow_flags
from tests import exit_codes
from tests.simulation.endings import deployed_site

pytestmark = pytest.mark.slow


@pytest.fixture
def terminal(tmp_path, monkeypatch):
    return deployed_site(tmp_path, monkeypatch)


def test_routine_work_on_a_sound_cluster_needs_no_code(terminal):
    for task in (
        "restart",
        "rotate-certs --force",
        "rotate-certs --ca",
        "stop",
        "start",
        "deploy",
        "destroy",
    ):
        assert terminal.run_as_script(f"{task} --confirm demo").code == 0, terminal.transcript[-1]


def test_a_lockout_is_listed_by_a_dry_run_refused_to_a_script_and_run_with_the_printed_flags(terminal):
    line = "rotate-certs --passwords"
    terminal.edit(", reload: systemctl reload patroni", "")
    terminal.must("deploy")
    steps_before = list(terminal.world.done)

    assert terminal.run_as_script(f"{line} -n -o json").json()["allow"] == ["locks-out"]
    assert "this plan needs --allow locks-out" in terminal.run_as_script(f"{line} -n").out
    for flags in ("-y", "--confirm demo", "--confirm demo --allow no-tls"):
        refused = terminal.run_as_script(f"{line} {flags} -o json")
        assert (refused.code, refused.json()["error_code"]) == (exit_codes.REFUSED, "locks-out")
    assert terminal.world.done == steps_before

    printed_flags = re.search(r"give (.*) \(", refused.json()["hint"])[1]
    assert terminal.run_as_script(f"{line} {printed_flags}").code == 0
    assert terminal.world.done != steps_before


@pytest.mark.parametrize("code", ["lock-out", "locks-out,no-tls", "loses-writes", "too-few-voters", "all"])
def test_an_unknown_code_is_wrong_usage(terminal, code):
    steps_before = list(terminal.world.done)
    refused = terminal.run_as_script(f"restart --confirm demo --allow {code}")
    assert refused.code == exit_codes.USAGE
    assert f"--allow {code}: " in refused.err
    assert terminal.world.done == steps_before


def test_no_code_overrides_the_safety_check(terminal):
    terminal.world.stop("n3")
    all_codes = allow_flags(Circumstance)
    assert terminal.run_as_script(f"restart --node n1 --confirm demo {all_codes}").code == exit_codes.REFUSED
    assert terminal.world.has_quorum()
