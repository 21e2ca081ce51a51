"""Find a `quota-backend-bytes` that the database already fills, so that members would reject writes. Pure."""

from ....desired.inventory.model import ClusterSpec
from ....errors import Refused
from ....observed.data.quota import FLAG, MAX_WRITE_BYTES, parse_quota, running_quota
from ....observed.diagnosis.remedies import Remedy, wording_of
from ....observed.state import ClusterState
from ....values.quantities import size
from ..desired_state import DesiredState


def quota_too_small(desired: DesiredState, state: ClusterState) -> dict[str, str]:
    """Find members whose quota would be lowered to less than their database needs."""
    reasons = {}
    for node in desired.cluster.nodes:
        host = state.hosts.get(node.name)
        new_quota = parse_quota(node.settings.get(FLAG, "0"))  # 0 means etcd's default
        if host is None or host.endpoint is None or new_quota is None:  # `endpoint`: etcd's status answer
            continue
        current_quota = running_quota(node, host)
        would_be_full = host.endpoint.db_size + MAX_WRITE_BYTES >= new_quota
        is_lowered = current_quota is None or new_quota < current_quota
        if would_be_full and is_lowered:
            reasons[node.name] = (
                f"its database is {size(host.endpoint.db_size)}, so with a `{FLAG}` of {size(new_quota)} it would reject "
                "all writes. Set a higher quota, or run `defrag` first if that frees enough space"
            )
    return reasons


def refuse_beyond_quota(cluster: ClusterSpec, source: str, database: int) -> None:
    """Refuse to create members from a database that fills their quota: they would reject writes. Sizes are in bytes."""
    quotas = {node.name: parse_quota(node.settings.get(FLAG, "0")) for node in cluster.nodes}
    too_small = {
        name: limit for name, limit in quotas.items() if limit and database + MAX_WRITE_BYTES >= limit
    }
    if too_small:
        where = wording_of(cluster).say(Remedy.SET_QUOTA)
        raise Refused.unchanged(
            f"the database of {source} is {size(database)}, so members with a `{FLAG}` of {size(min(too_small.values()))} "
            "would reject all writes",
            f"set `{FLAG}` to more than {database + MAX_WRITE_BYTES} in {where}, then run the task again",
            {name: f"`{FLAG}` is {size(limit)}" for name, limit in too_small.items()},
        )
