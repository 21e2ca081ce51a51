"""What a session and its observers share. The class is frozen, but observers update its dictionaries in place."""

from dataclasses import dataclass, field
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from ...observed.clients.patroni_search import Search
    from ...observed.connectivity.setup import MemberSetup
    from ...observed.member.answers import MemberConnections
    from ...observed.member.links import LinkTrial, PeerLink
    from ...observed.state import HostState


@dataclass(frozen=True)
class Contact:
    """What a task keeps from one observation to the next."""

    connections: MemberConnections | None = None
    """Direct connections to the members. Without them, `etcdctl` is run on every host."""
    last_seen: dict[str, HostState] = field(default_factory=dict)
    """Each host as last seen. Its member may listen on another address than the inventory asks for."""
    link_trials: dict[PeerLink, LinkTrial] = field(default_factory=dict)
    """The last result of testing each link between members with a new connection."""
    old_setups: dict[str, MemberSetup] = field(default_factory=dict)
    """During an adoption: the settings of each member that still runs from its old unit."""
    patroni_searches: dict[int, Search] = field(default_factory=dict)
    """What is known of Patroni's keys, by cluster id."""
