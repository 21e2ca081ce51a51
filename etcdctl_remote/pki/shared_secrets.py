"""The secrets for etcd's auth that all nodes of a cluster get beside their certificates."""

import re
import secrets
from collections.abc import Mapping

from ..desired.inventory.model import ClusterSpec
from ..desired.layout import Layout
from ..values import untrusted
from ..values.secret import Login, Secret
from .authority import key_pem, new_key
from .inspect import Leaf
from .profiles import Kind, common_name

USER = "etcdctl-remote"
"""The etcd user of tasks, if they log in with a password."""
USERS = re.compile(rf"{USER}(@[0-9]{{1,9}})?")  # each new password gets a new user: USER@2, USER@3
TITLES = {Layout.TOKEN_KEY: "key that signs etcd's tokens", Layout.LOGIN: f"password of the etcd user {USER}"}


def needed_names(cluster: ClusterSpec, leaves: Mapping[tuple[str, Kind], Leaf]) -> tuple[str, ...]:
    """Name the secrets that the inventory's `auth` needs.

    Tasks need a password (`LOGIN`) if etcd does not take the user from a certificate. They also need one if a node's
    etcdctl certificate was adopted from another installer: applications may share it, so it must not get the role root.
    """
    if not cluster.auth:
        return ()
    has_adopted_leaf = any(
        kind is Kind.CLIENT and leaf.subject != common_name("etcdctl", node)
        for (node, kind), leaf in leaves.items()
    )
    if has_adopted_leaf or not cluster.knows_certificates:
        return (Layout.TOKEN_KEY, Layout.LOGIN)
    return (Layout.TOKEN_KEY,)


def new(name: str, after: Login | None = None) -> Secret:
    """Create the shared secret with this file name. `after` is the login that a new one replaces.

    A new password comes with a new user, so that the old login works until every host has the new one.
    """
    if name == Layout.TOKEN_KEY:
        return key_pem(new_key("ecdsa-p256"))
    user = USER
    if after:
        _, _, number = after.user.partition("@")
        user = f"{USER}@{int(number or 1) + 1}"
    return Secret(b"%s:%s\n" % (user.encode(), password().reveal))


def password() -> Secret:
    """Create a password that needs no quotes in any file."""
    return Secret(f"p{secrets.token_hex(20)}".encode())


def login_in(shared: Mapping[str, Secret]) -> Login | None:
    """Read the login among these files, if there is one. Its file has one line, `USER:PASSWORD`."""
    content = shared.get(Layout.LOGIN)
    if content is None:
        return None
    user, _, rest = content.reveal.partition(b":")
    return Login(untrusted.matching(USERS, user.decode(errors="replace")) or USER, Secret(rest.strip()))
