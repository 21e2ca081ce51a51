"""Choose how requests reach a member: by etcdctl or through etcd's API."""

from ...observed.host.unit_state import Client
from ...remote.host import Host
from .by_etcdctl import ByEtcdctl
from .interface import Requests


def member_api(host: Host, client: Client, about: str) -> Requests:
    """Return the `Requests` for a host's member. `about` names their purpose, in errors and in the host's lock."""
    # A `Client` is either etcdctl's command line, or a function that connects.
    if isinstance(client, tuple):
        return ByEtcdctl(host, client, about)
    from .by_api import ByApi  # noqa: PLC0415 (slow to load, and only for attached clusters)

    return ByApi(host, client, about)
