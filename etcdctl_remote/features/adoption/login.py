"""Our own user in an adopted cluster that has auth on.

The user logs in with a password, and not with a member's certificate. An application may use that certificate too, and
etcd may be set up to take no user name from certificates.
"""

from ...engine.session.session import ConfirmedSession, Session
from ...errors import Failed
from ...observed.clients.accounts import MARK
from ...observed.state import ClusterState
from ...plan.step import Plan, Stage
from ...values.secret import Login
from ..auth import admin
from ..auth.changes import Account, Change, plan_grants
from ..auth.steps import ChangeAuth


def create(session: ConfirmedSession, state: ClusterState, our_login: Login, root: Login) -> None:
    """Create our user in etcd, before any host gets its password."""
    access = admin.find_root_access(session, state, [our_login], root)
    if access is None:
        raise Failed(
            f"the etcd user {our_login.user} was not created, because no member serves", "run the task again"
        )
    changes = plan_grants([Account(our_login.user, password=our_login.password)], access.accounts)
    session.allowing(ChangeAuth).execute(Plan("adopt", access.stages("Create our user in etcd", changes)))


def deletion_stages(session: Session, state: ClusterState) -> tuple[Stage, ...]:
    """Plan to delete our user and the role `MARK`, which marks users as ours. The user goes last: it gives us access."""
    our_login = session.certs.login()
    try:
        access = admin.find_root_access(session, state) if our_login and not state.denied else None
    except admin.NoRootAccess:
        return ()
    if our_login is None or access is None or access.accounts.our_users != [our_login.user]:
        return ()
    requests = (("role/delete", {"role": MARK}), ("user/delete", {"name": our_login.user}))
    return access.stages("Delete our user in etcd", [Change(f"delete the user {our_login.user}", requests)])
