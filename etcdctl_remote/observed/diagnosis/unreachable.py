"""Tell a dead login from a dead member. Pure."""

from ...desired.inventory.abilities import is_managed
from ...desired.inventory.model import ClusterSpec
from ...values.finding import Finding
from ...values.fix import NO_FIX, Fix, by_hand, run, steps, when
from ..member.member_state import FromAfar
from ..state import ClusterState

_WORDS = {
    FromAfar.HEALTHY: "etcd is healthy on {}, and only the login fails",
    FromAfar.RUNS: "etcd runs on {}, but its health is unknown",
    FromAfar.DOWN: "{} is unreachable, and etcd is down too",
    None: "the state of {} is unknown",
}


def condition_of(state: ClusterState, name: str) -> str:
    """Say what is known of the member on an unreachable host."""
    return _WORDS[state.from_afar.get(name)].format(name)


def describe_unreachable(
    cluster: ClusterSpec, state: ClusterState, name: str, *, may_be_given_up: bool
) -> Finding:
    problem = f"{condition_of(state, name)}: {state.why_unseen(name)}"
    hint = state.hints.get(name)
    fix = hint.fix if hint else NO_FIX
    if state.runs_unreached(name):
        effect = f"Until that is mended, the safety check does not count {name}"
        return Finding("unreachable", problem, fix or by_hand(f"look at {name} on its console"), (effect,))
    host_answers = fix and is_managed(cluster)  # there, only a host that answers gets a hint
    if may_be_given_up and not host_answers:
        condition = (
            "if it never comes back" if name in state.from_afar else "if etcd is down there too, for good"
        )
        fix = steps(fix, when(condition, _advise_giving_up(cluster, name)))
    return Finding("unreachable", problem, fix)


def _advise_giving_up(cluster: ClusterSpec, name: str) -> Fix:
    if not is_managed(cluster):
        return run("remove-node", name=name)
    same_address = by_hand("put a new host at its address").then(run("replace-node", name=name))
    new_address = by_hand("add a node to the inventory").then(run("replace-node", name=name, with_="NEW"))
    return steps(same_address, when("for a host at a new address", new_address))
