"""Our own user in an adopted cluster that has auth on.

It logs in with a password: the members' certificates may be an application's too, and etcd may take no user from them.
"""

from __future__ import annotations

from ...errors import Failed
from ...observed.clients.accounts import MARK
from ...observed.state import ClusterState
from ...plan.step import Plan, Stage
from ...plan.steps.auth import ChangeAuth
from ...values.secret import Login
from ..auth import admin
from ..auth.changes import Account, Change, plan_grants
from ..carry_out import allow_announced
from ..session.session import Session


def create(session: Session, state: ClusterState, ours: Login, root: Login) -> None:
    """Create our user in etcd, before any host gets its password."""
    access = admin.find(session, state, [ours], root)
    if access is None:
        raise Failed(
            f"the etcd user {ours.user} was not created, because no member serves", "run the task again"
        )
    changes = plan_grants([Account(ours.user, password=ours.password)], access.accounts)
    allow_announced(session, ChangeAuth).execute(
        Plan("adopt", access.stages("Create our user in etcd", changes))
    )


def deletion(session: Session, state: ClusterState) -> tuple[Stage, ...]:
    """Plan to delete our user in etcd. The role that marks the user goes first, because our access ends with the user."""
    ours = session.certs.login()
    try:
        access = admin.find(session, state) if ours and not state.denied else None
    except admin.NoRootAccess:
        return ()
    if ours is None or access is None or access.accounts.ours != [ours.user]:
        return ()
    requests = (("role/delete", {"role": MARK}), ("user/delete", {"name": ours.user}))
    return access.stages("Delete our user in etcd", [Change(f"delete the user {ours.user}", requests)])
