"""Keep the stall short: a member applies no write while it computes HashKV.

etcd reads what is not in memory one page at a time. For 1 GiB that took 10 to 25 s, and the hash itself took 1 s. So the
host reads the file first. `python -m bench --part sizes` measures what clients see.
"""

from collections.abc import Collection
from dataclasses import dataclass

from ... import scripts
from ...errors import Failed, Unreachable, message_without_host
from ...observed.member.member_state import CORRUPT, Endpoint
from ...observed.state import ClusterState
from ...plan.requests.choice import member_api
from ...remote.fleet import Fleet
from ...remote.host import Command, Host
from ...values import untrusted
from ...values.quantities import size

LONGEST_STALL = 2.0
"""Seconds that a hash may delay writes. Writes time out only after 5 to 7 s, so the host may be slower than estimated."""
SMALL = 16 << 20
"""A database of so many bytes needs no preparation: even at 0.5 ms for each page, it is read within `LONGEST_STALL`."""
SECONDS_PER_BYTE = 0.5 / (1 << 30)
SECONDS_PER_KEY = 1.4e-6
"""The cost of a hash on one core, with the file in memory. Measured with etcd 3.6: 99 MB in 48,000 keys took 0.06 s,
and 150,000 small keys took 0.22 s."""
USABLE_MEMORY = 0.8
"""The part of the available memory that the file may fill. The kernel keeps other files there too."""
SLOWEST_DISK = 20e6
"""The slowest disk that is waited for, in bytes a second. It sets the timeout for reading the file."""


@dataclass(frozen=True)
class Resources:
    """What a host and its cgroups leave to etcd."""

    memory: int
    """Bytes of memory that can cache files."""
    cores: float
    """At most 1, because a hash uses one core."""


def prepare_hashes(fleet: Fleet, state: ClusterState, names: Collection[str]) -> dict[str, str]:
    """Prepare these members side by side: they go on writing meanwhile. Return why some must not hash, by node."""
    obstacles = fleet.each(lambda host: prepare_hash(host, state), names, "prepare the hashes")
    return {name: why for name, why in obstacles.items() if why}


def prepare_hash(host: Host, state: ClusterState) -> str:
    """Bring a member's database into memory. Return why it must not compute a hash, or an empty string if it may."""
    status = state.endpoints[host.name]
    takes_writes = not any(kind == CORRUPT for _, kind in status.alarms)
    if not takes_writes or _bytes_in_use(status) <= SMALL:  # no write would wait, or not for long
        return ""
    config = state.installed[host.name]
    try:
        resources = _read_resources(host, state.hosts[host.name].unit.pid)
        keys = member_api(host, config.client, "count the keys").count("", prefix=True, wait=30)
        if obstacle := obstacle_to_hash(status, keys, resources):
            return obstacle
        _cache_database(host, config.data, status.db_size)
    except (Failed, Unreachable) as problem:
        return f"its hash could not be prepared: {message_without_host(host.name, problem)}"
    return ""


def obstacle_to_hash(status: Endpoint, keys: int, resources: Resources) -> str:
    """Say why a hash would stall this member for too long, even after its file was read; empty if it would not."""
    usable = int(USABLE_MEMORY * resources.memory)
    if status.db_size > usable:
        return f"a hash needs {size(status.db_size)} of memory for its database, and only {size(usable)} can be used"
    stall = (_bytes_in_use(status) * SECONDS_PER_BYTE + keys * SECONDS_PER_KEY) / resources.cores
    if stall > LONGEST_STALL:
        return f"a hash would delay its writes for about {stall:.1f} s"
    return ""


def _bytes_in_use(status: Endpoint) -> int:
    return status.db_in_use or status.db_size


def _read_resources(host: Host, pid: int) -> Resources:
    about = "read the limits of memory and CPU"
    text = host.run(Command(scripts.load("compare/resources"), (str(pid),), about, writes=False)).text
    try:
        memory, cpu_percent = map(untrusted.digits, text.split())
    except ValueError as error:
        raise Failed(f"{host.name}: {about}: unexpected output: {untrusted.line(text, 200)}") from error
    return Resources(memory, cores=min(max(cpu_percent, 1), 100) / 100)


def _cache_database(host: Host, data: str, file_size: int) -> None:
    seconds = 30 + round(file_size / SLOWEST_DISK)
    about = f"read the database file within {seconds} s"
    values = (data, str(seconds))
    host.run(
        Command(scripts.load("compare/cache_database"), values, about, writes=False, timeout=seconds + 30)
    )
