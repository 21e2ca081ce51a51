"""Try a client's access with its own certificate and password, as etcd will see them."""

from __future__ import annotations

from contextlib import closing

from ...desired.inventory.model import ClientSpec
from ...errors import in_full
from ...observed.gateway import ERRORS, STATUS, Denied
from ..auth import admin
from ..session import Session
from .desired import DesiredClients
from .state import ClientState


def failure(session: Session, want: DesiredClients, seen: ClientState, client: ClientSpec) -> str:
    """Say why no member serves this client; empty if one does, or if none serves at all.

    While auth is off, etcd checks only the certificate. Without `want.auth`, a user is not ours to judge.
    """
    one, account = want.certificates[client.name], want.account(client) if want.auth else None
    if account and client.uses_gateway and one.leaf.subject and want.cluster.knows_certificates:
        return f"its CA has given its certificate the name {one.leaf.subject}, which etcd's gateway refuses with auth on"
    identity, why = admin.Identity(one.credential, want.logins.get(client.name)), ""
    for node in seen.now.serving:
        try:
            with closing(admin.connect(session, node, identity)) as etcd:
                etcd.ask(STATUS, {})
                for keys in account.permissions if account else ():
                    etcd.ask(
                        "/v3/kv/range",
                        {"key": keys.key, "range_end": keys.end, "limit": 1, "keys_only": True},
                    )
            return ""
        except ERRORS as error:
            if isinstance(error, Denied) and not account:
                return ""
            why = f"{node} does not accept it: {in_full(node, error) or type(error).__name__}; see `certs` and `logs`"
    return why
