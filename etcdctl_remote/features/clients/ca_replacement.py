"""Give the inventory's clients new files after each state of a CA replacement: trust both CAs, switch, trust the new."""

from ...desired.inventory.model import ClusterSpec
from ...engine.session.session import ConfirmedSession, Session
from ...engine.session.task_policy import ClientUpdate
from ...errors import Failed, Refused
from ...pki import rotation
from ...pki.generation import Generation, State
from ...plan.step import Plan
from ...values.dangers import Circumstance, Danger
from .deliver import STEPS, deliver
from .deployed import read_deployed


def notes(cluster: ClusterSpec, first: Generation) -> Plan:
    """Return a plan with only notes and dangers. A Kubernetes API server without a `reload` command would be locked out."""
    if not cluster.clients or "client" not in rotation.ports_being_replaced(first):
        return Plan("")
    names = ", ".join(client.name for client in cluster.clients)
    without_reload = [client for client in cluster.clients if not client.reload]
    may_need_restart = [client.name for client in without_reload if client.kind in ("grpc", "gateway")]
    plan = Plan(
        "",
        notes=(f"after each state, these clients get their files, and are reloaded host by host: {names}",),
    )
    if may_need_restart:
        pauses = "stop with --pause-before-leaves and --pause-before-drop to restart it, or to copy its files"
        note = (
            f"{', '.join(may_need_restart)}: there is no `reload`. Unless it reads its files again, {pauses}"
        )
        plan = plan.with_notes([note])
    danger = "has no `reload`, and reads its CAs only when it starts: it will be locked out"
    return plan.with_dangers(
        Danger(Circumstance.LOCKS_OUT, f"{client.name} {danger}")
        for client in without_reload
        if client.kind == "apiserver"
    )


def check_deployed(session: Session, stored: Generation, first: Generation) -> Plan:
    """Refuse to begin if a client could not be reloaded. Return a danger for each deployed host that would get no files."""
    if "client" not in rotation.ports_being_replaced(first):
        return Plan("")
    deployed = read_deployed(session, {})
    if deployed.other_commands and not stored.rotation:
        raise Refused.unchanged(
            f"the `reload` or `ready` of {', '.join(sorted(deployed.other_commands))} is not the deployed one",
            "get the newer inventory, or apply this one with `deploy`; then run the task again",
        )
    listed = {client.name for client in session.cluster.clients}
    return Plan("").with_dangers(
        Danger(
            Circumstance.LOCKS_OUT, f"{place} is deployed, but not in this inventory: it will be locked out"
        )
        for place in deployed.unlisted
        if place.client in listed
    )


def deliver_for_ca_state(session: ConfirmedSession, reached: Generation) -> None:
    """Give the clients the files for the state that the members have `reached`, before the replacement goes on or ends.

    Raise `Failed` if a client does not have them afterwards, and a next state would lock it out.
    """
    if not session.cluster.clients or "client" not in rotation.ports_being_replaced(reached):
        return
    without_files = deliver(session.allowing(*STEPS), ClientUpdate()).behind
    if without_files and rotation.require_rotation(reached).state is not State.TRUST_NEW:  # not the last
        raise Failed(
            f"paused after {rotation.ca_state_title(reached)}; the cluster keeps working. "
            "The next state would lock out clients",
            "fix that, or remove a host that is lost for good from `clients`. Then continue with `rotate-certs --ca`",
            {str(place): why for place, why in without_files.items()},
            rerun=True,
        )
