"""A killed adoption, or its killed undo, ends with all members managed by the same tool, whichever advice is followed."""

from __future__ import annotations

import pytest

from tests.simulation.accounts import keys_in
from tests.simulation.adoption import adoptable_site
from tests.simulation.endings import Change, advice_of_status, commands_in


class Adoption(Change):
    def outcome(self):
        world = self.terminal.world
        machines = world.machines
        return {
            "data": {name: keys_in(machine.log) for name, machine in machines.items()},
            "serving": [machine.name for machine in world.members() if machine.ready],
            "has our unit": [name for name, machine in machines.items() if machine.unit],
            "runs from our unit": [name for name, machine in machines.items() if machine.digest],
            "has our marker": [name for name, machine in machines.items() if machine.marker],
        }

    def advice(self):
        """`status` refuses a cluster of which no host is ours."""
        return [] if "is not adopted yet" in self.terminal.run("status").err else super().advice()


@pytest.mark.long
@pytest.mark.parametrize("command", ["adopt", "adopt --undo"])
def test_every_advised_command_ends_a_killed_adoption(command, tmp_path, monkeypatch):
    terminal = adoptable_site(tmp_path, monkeypatch)
    if command != "adopt":
        terminal.must("adopt")
    adoption = Adoption(terminal, command)
    adoption.assert_ends_well(adoption.kill_points)


def test_status_advises_only_the_ends_of_an_adoption_that_has_not_reached_every_host(tmp_path, monkeypatch):
    terminal = adoptable_site(tmp_path, monkeypatch)
    terminal.return_to(next(each for each in terminal.kill_points("adopt") if "after n2:" in each.title))
    advice = [line for line in advice_of_status(terminal) if "TLS" not in line]
    assert commands_in(advice) == ["adopt", "adopt --undo"]
    assert "once all members are healthy" not in advice[0]
