"""Hosts that get new addresses. Each machine's `peer` is its real address."""

from tests.simulation.machine import Machine
from tests.simulation.parts.part import Part


class Addresses(Part):
    def reachable(self, members: list[Machine]) -> list[Machine]:
        """Leave out the members that were started for another address, because no peer reaches them."""
        return [
            machine
            for machine in members
            if f"initial-advertise-peer-urls={machine.peer}" in " ".join(machine.flags)
        ]
