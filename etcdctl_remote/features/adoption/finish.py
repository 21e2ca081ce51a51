"""Remove what the old installation no longer needs. After that, the adoption cannot be undone.

Certificate folders stay, because others may read them. So do etcdctl, which old scripts use, and all files of packages.
"""

from ...desired.layout import Layout
from ...engine.confirmation import confirm_and_execute
from ...engine.preflight.packages import with_package_warnings
from ...engine.rollout.checks.safety import refuse_unreachable
from ...engine.session.consent import Consent
from ...engine.session.session import Session
from ...errors import Refused
from ...plan import conditions
from ...plan.step import Note, Plan, Stage
from ...plan.steps.node import Remove
from ...values.codes import Coded
from .host_progress import observe_adoption, observe_old_files, old_unit, taken_over

NOTE = Note.loss(
    "afterwards `adopt --undo` is no longer possible. The old certificate folders and etcdctl stay"
)


def finish(session: Session, consent: Consent) -> Plan:
    """Remove the old program and configuration, and what was kept for an undo; return the plan."""
    cluster = session.cluster
    state = observe_adoption(session)
    refuse_unreachable(state)
    not_adopted = [name for name, host in state.hosts.items() if not (taken_over(host) and host.unit.digest)]
    if not_adopted:
        verb = "does" if len(not_adopted) == 1 else "do"
        message = f"{', '.join(not_adopted)} {verb} not run from our unit"
        raise Refused.unchanged(Coded("adoption-unfinished", message), "run `adopt` first")
    undoable = [name for name, host in state.hosts.items() if old_unit(host)]  # they keep an undo record
    files = session.fleet.each(  # `unowned`: by any package
        lambda host: observe_old_files(host, state.hosts[host.name]).unowned, undoable, doing="list old files"
    )
    obsolete = {name: (*files[name], Layout.ADOPTION) for name in undoable}
    steps = tuple(Remove(name, f"remove {', '.join(paths)}", paths) for name, paths in obsolete.items())
    plan = Plan(f"finish the adoption of {cluster.name}")
    if steps:
        stage = Stage("Remove the old installation", steps, gate=conditions.all_serve(state.hosts))
        plan = with_package_warnings(Plan(plan.title, (stage,), (NOTE,)), cluster, session.fleet)
        confirm_and_execute(session, consent, plan, state)
    return plan
