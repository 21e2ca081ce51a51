"""The parts that end a rebuild."""

from __future__ import annotations

from ...engine.change import Change, Part
from ...plan.step import Plan


class ClusterIdPart(Part):
    """Write the new cluster's ID into an attached inventory."""

    def finish(self, change: Change, plan: Plan) -> Plan:
        from ...engine.installation.attached.session import follow_cluster_id  # noqa: PLC0415 (only when attached)

        follow_cluster_id(change.session)
        return Plan("")
