"""What `adopt` tells the operator at its end."""

import pytest

from etcdctl_remote.errors import Failed, Refused
from etcdctl_remote.features.adoption.steps import GiveBack, TakeOver
from tests import exit_codes
from tests.simulation.adoption import adoptable_site


@pytest.fixture
def terminal(tmp_path, monkeypatch):
    return adoptable_site(tmp_path, monkeypatch)


def test_an_adoption_warns_of_the_old_installer(terminal):
    assert "never run the old playbook" in terminal.must("adopt").err


def test_a_refused_way_back_tells_both_problems_and_advises_status(terminal, monkeypatch):
    def crash(step, host, progress):
        terminal.apply(step)
        terminal.world.stop(step.host)
        raise Failed("etcd has crashed")

    def refuse(step, host, progress):
        raise Refused("the old unit is masked")

    monkeypatch.setattr(TakeOver, "run", crash)
    monkeypatch.setattr(GiveBack, "run", refuse)
    answer = terminal.run("adopt")
    assert answer.code == exit_codes.FAILED  # a refusal would claim that nothing was changed
    error = answer.err.partition("error:")[2]
    for words in ("etcd has crashed", "the old unit is masked", "`status"):
        assert words in error
