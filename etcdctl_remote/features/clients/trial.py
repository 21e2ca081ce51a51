"""Try a client's access with its own certificate and password, as etcd will see them."""

from collections.abc import Collection
from contextlib import closing

from ...desired.inventory.model import ClientSpec
from ...engine.session.session import Session
from ...errors import error_text
from ...etcd.api.gateway import AUTHENTICATE, ERRORS, STATUS, Denied, MemberApi
from ...observed.clients.accounts import Permission
from ...values.secret import Login
from ..auth import admin
from .desired import DesiredClients
from .state import ClientState


def try_access(session: Session, desired: DesiredClients, observed: ClientState, client: ClientSpec) -> str:
    """Say why no member accepts this client; empty if one does, or if the whole cluster is down.

    While auth is off, etcd checks only the certificate. A denied user is a failure only if this task sets that user.
    """
    caller = admin.Caller(desired.certificates[client.name].credential, desired.logins.get(client.name))
    account = desired.account(client) if desired.sets_login(client) else None
    why = ""
    for node in observed.cluster_state.serving:
        try:
            with closing(admin.connect(session, node, caller)) as etcd:
                _read_keys(etcd, account.permissions if account else ())
            if account and client.uses_gateway:
                with closing(admin.connect(session, node, caller, gateway=True)) as etcd:
                    _log_in(etcd, caller.login if observed.accounts.enabled else None)
            return ""
        except ERRORS as error:
            if isinstance(error, Denied) and not account:  # TLS worked, and there is no user to test
                return ""
            why = f"{node} does not accept it: {error_text(node, error) or type(error).__name__}; see `certs` and `logs`"
    return why


def _read_keys(etcd: MemberApi, permissions: Collection[Permission]) -> None:
    """Read from each range of keys that the client may read.

    Without any, ask for the member's status. That is no test for other clients: some etcd versions give it only to root.
    """
    for keys in permissions:
        etcd.ask("/v3/kv/range", {"key": keys.key, "range_end": keys.end, "limit": 1, "keys_only": True})
    if not permissions:
        etcd.ask(STATUS, {})


def _log_in(gateway: MemberApi, login: Login | None) -> None:
    if login:
        gateway.ask(AUTHENTICATE, {"name": login.user, "password": login.password.reveal.decode()})
    else:
        gateway.ask(STATUS, {})
