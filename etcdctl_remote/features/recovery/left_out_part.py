"""Warn before a rebuild passes over the data of a node with `remove: true`.

Such a node is left out of the new cluster, so its data is not among the copies that are compared. It may be the only one
with the last writes.
"""

from dataclasses import dataclass, replace

from ...engine.change import Part
from ...engine.connect.leaving_nodes import with_leaving_nodes
from ...engine.session.contact import Contact
from ...engine.session.session import Session
from ...observed.state import Data
from ...plan.step import Plan
from ...values.dangers import Circumstance, Danger


@dataclass(eq=False)
class LeftOutPart(Part):
    session: Session

    def forecast(self, plan: Plan) -> Plan:
        with with_leaving_nodes(self.session, lambda: self.session.records, read_only=True) as session:
            hosts = replace(session.among(session.cluster.leaving), contact=Contact()).observe().hosts
        with_data = (name for name, host in hosts.items() if host.data is Data.MEMBER)
        return Plan("").with_dangers(map(_danger, with_data))


def _danger(name: str) -> Danger:
    return Danger(
        Circumstance.GIVES_UP_WRITES,
        f"{name} still has its data, which may be the newest. Because of `remove: true`, that is not compared, and its "
        "host is not cleaned. To have both done, take the mark away until this task has ended",
    )
