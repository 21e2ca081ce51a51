"""Explain requests that etcd's auth denies, and how to get access.

etcd uses the common name of a client certificate as the user name.
"""

from collections.abc import Iterable
from typing import TYPE_CHECKING

from ...etcd.api.gateway import MemberApi
from ...pki.profiles import common_name
from ...values.fix import Fix, on_host, run, steps, when

if TYPE_CHECKING:
    from ..state import ClusterState, HostState

GIVE_PASSWORD = "add `attach: {root_password: ask}` to the inventory, so that tasks ask for the password of etcd's root user"  # noqa: S105
"""The advice when the auth of a cluster that we do not manage denies us."""


def user(node: str) -> str:
    """Return the name under which etcdctl on a node is known to etcd."""
    return common_name("etcdctl", node)


def denial(node: str, host: HostState) -> str:
    """Describe what etcd denied to which certificate, and why a read failed, if one did."""
    requests = "` and `".join(host.denied)
    etcd_message = next(iter(host.denied.values()))
    whom = (
        "its host's certificate"
        if host.installed and host.installed.connect
        else f"the certificate {user(node)}"
    )
    text = f"etcd's auth is enabled and denies `{requests}` to {whom} ({etcd_message})"
    read_error = host.members_error if "member list" not in host.denied else ""
    return f"{text}; a read through this member also failed: {read_error}" if read_error else text


def advise_users(nodes: Iterable[str], etcdctl: str) -> Fix:
    """Give the commands that create the missing users. They prompt for root's password.

    `etcdctl` is its path on the nodes; our wrapper is next to it.
    """
    first, *others = map(user, nodes)
    as_root = f"sudo {etcdctl}.sh --user root user"
    add = on_host("", f"{as_root} add {first} --no-password").remark("(skip this if the user exists)")
    return steps(
        run("deploy").which("creates the users if the CA's key is on this computer"),
        when("otherwise, on a node, with the password of etcd's root user", add).then(
            on_host("", f"{as_root} grant-role {first} root")
        ),
        f"do the same for {', '.join(others)}" if others else "",
    )


def denials(state: ClusterState) -> str:
    """Describe the denials on all nodes; empty if there are none."""
    return "; ".join(f"{node}: {denial(node, state.hosts[node])}" for node in state.denied)


def user_names(etcd: MemberApi) -> list[str]:
    """List etcd's users. Needs the role root while auth is on; raises `gateway.ERRORS`."""
    names = etcd.ask("/v3/auth/user/list", {}).get("users", ())
    return [name for name in names if isinstance(name, str) and "\ufffd" not in name]


def client_of(user: str) -> str:
    """Return the name of the client that a user such as `NAME@2` belongs to."""
    return user.partition("@")[0]
