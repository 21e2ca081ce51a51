"""The task that says whether the members hold the same data."""

from invoke.context import Context
from invoke.exceptions import Exit

from ..engine.session.task_policy import read_policy
from .runner.flags import choose_inventory, command
from .runner.running import screen, user_interface


@command
def compare(context: Context, inventory: str = "", output: str = "text") -> None:
    """Check that all members hold the same data.

    Compares their hashes at one revision. If they differ, it names the odd
    member, the first keys that differ, and the command that repairs it. Shows
    no values, and changes nothing. Exits 1 unless every member agrees.

    Example: `etcdctl-remote compare`
    """
    from ..engine.rollout.stability import observe_stable
    from ..features.compare.compare import compare as operation
    from ..features.compare.views import document, table
    from .runner.open_session import open_session

    out = screen(output)
    policy = read_policy("compare", "command")
    with open_session(choose_inventory(inventory), policy, ui=user_interface(out)) as session:
        session.require_a_host()
        comparison = operation(session, observe_stable(session))
        if not comparison.ok and session.journal:
            session.journal.exit = 1
    out.result(table(comparison), document(comparison))
    if not comparison.ok:
        raise Exit(code=1)
