"""A killed adoption, or its killed undo, ends with all members managed by the same tool, whichever advice is followed.

`terminal` runs command lines on simulated hosts, and `must` requires success. A *kill point* is the saved state of a run
that was killed there; `return_to` loads it. From each kill point, `assert_ends_well` follows every advice of `status`.
The `outcome` must then equal the one before the command, or the one after an uninterrupted run.
"""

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
            # Only our unit puts a digest into etcd's environment. The marker is our file that shows that a member has run.
            "runs from our unit": [name for name, machine in machines.items() if machine.digest],
            "has our marker": [name for name, machine in machines.items() if machine.marker],
        }

    def advice(self):
        """Return the advice of `status`; none before any host is adopted, because `status` refuses such a cluster."""
        return [] if "is not adopted yet" in self.terminal.run("status").err else super().advice()

    def assert_is_named(self, advice):
        """While no host is adopted, there is no `plan`: the cluster must then be as before the change, or as after it."""
        if "is not adopted yet" in self.terminal.run("status").err:
            self.judge(commands_run=[])
        else:
            super().assert_is_named(advice)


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
    # Kill the adoption after its first step on n2.
    terminal.return_to(next(each for each in terminal.kill_points("adopt") if "after n2:" in each.title))
    # Advice about TLS has nothing to do with the adoption.
    advice = [line for line in advice_of_status(terminal) if "TLS" not in line]
    assert commands_in(advice) == ["adopt", "adopt --undo"]
    assert "once all members are healthy" not in advice[0]
