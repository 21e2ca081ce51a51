"""Why an etcd does not start: what its journal shows, what that means, and what helps.

Data only. Every pattern was taken from real output of etcd 3.4 to 3.7 and systemd.
The first cause that matches is shown, so the more specific causes come first.
"""

from __future__ import annotations

import re
from dataclasses import dataclass
from enum import Enum, auto

from ...desired.layout import Layout

TRUST_PROGRAMS = (
    f"`echo 'allow perm=any all : dir={Layout.RELEASES}/,{Layout.RESTORE_RELEASES}/' | "
    "sudo tee /etc/fapolicyd/rules.d/15-etcd.rules && sudo systemctl restart fapolicyd`"
)
"""The command that lets etcd run under fapolicyd. The first matching rule counts: file 15 precedes the denials in 30."""


class Topic(Enum):
    """What a cause is about, so that code need not decide by its text."""

    OWN = auto()
    """Something on the member's own host."""
    DATA = auto()
    """Its data is of no use any more. The fix depends on whether the others have a quorum."""
    MEMBER_LIST = auto()
    """Its fix is a task that also works on an attached cluster."""
    MEMORY = auto()
    SETTINGS = auto()
    SETUP = auto()
    """An address, a file or a member list that its settings name."""
    PEERS = auto()
    """It does not reach the others. Members that are not the cause log this too."""


@dataclass(frozen=True)
class Cause:
    """A known line of a journal. The groups of `pattern`, and `{node}`, are filled into both texts.

    `{new_data}` is the task that gives the member new data. A pattern cannot name a group twice, so `path2` fills `{path}`.
    """

    pattern: re.Pattern[str]
    """Looked for in "msg: error" of etcd's JSON, or in the plain text of other lines."""
    means: str
    fix: str
    kind: Topic


def _cause(pattern: str, means: str, fix: str, kind: Topic = Topic.OWN) -> Cause:
    return Cause(re.compile(pattern), means, fix, kind)


_DAMAGE = {  # each kind of damage, with the pattern of its log lines
    "a .snap file in member/snap is unreadable, or a file of the log is missing": (
        r"wal: (?:file|snapshot) not found|snap: (?:crc|corrupted)"
    ),
    "the log, member/wal/*.wal, cannot be read": (
        r"crc mismatch|walpb: crc|wal: (?:slice bounds|max entry size)|failed to (?:read WAL|open WAL|repair WAL)"
    ),
    "the database, member/snap/db, is older than the log, or empty": (
        r"failed to recover v3 backend|recovering backend from snapshot error|database file \(.*\) of the backend is missing"
        r"|(?:failed to find|missing) database (?:snapshot )?file"
    ),
    "the database, member/snap/db, cannot be read": (
        r"file corrupt|invalid database|index out of range.*bbolt|unexpected fault address|fatal error: fault"
        r"|file size too small|Page expected to be: |freepages: |invalid freelist page|page \d+ already freed"
        r"|invalid page type|cannot unmarshal event|failed to unmarshal mvccpb\.KeyValue|failed to find a bucket"
        r"|'?put'? with (?:an )?unexpected smaller revision|range failed to find revision pair"
    ),
}
NOT_DAMAGE = re.compile(
    "permission denied|read-only file system|already locked|too many open files|cannot allocate memory"
    "|no space left on device"
)
"""A line with one of these has a cause outside the data, even if it matches `DAMAGED`."""
DAMAGED = f"(?:{'|'.join(_DAMAGE.values())})"
"""What etcd logs about data that it cannot read."""

KNOWN_CAUSES: tuple[Cause, ...] = (
    # -- the unit and its surroundings ------------------------------------------------------------
    _cause(
        r"(?:Failed to execute|Failed at step EXEC spawning)(?: command)? ?(?P<path>/\S+?)?:? ?(?P<why>Exec format error)",
        "the etcd binary was built for a different CPU architecture",
        "compare `uname -m` and `file -L {path}` on {node}, then run `deploy`",
    ),
    _cause(
        r"(?P<path>/\S*(?:bin|/v[0-9.]+)/etcd(?:ctl|utl)?): Operation not permitted",
        "the host does not allow {path} to run",
        f"if fapolicyd is active on {{node}}, run {TRUST_PROGRAMS} there; then run the task again",
    ),
    _cause(
        r"Unable to locate executable '(?P<path>[^']+)': (?P<why>.+)"
        r"|(?:Failed to execute|Failed at step EXEC spawning)(?: command)? ?(?P<path2>/\S+?)?: (?P<why2>.+)",
        "systemd cannot run the etcd binary: {why}",
        "on {node}, check `ls -lL {path}`, `findmnt -T {path}` (look for noexec) and, if SELinux is enforcing, "
        "`ausearch -m avc`; then run `deploy`",
    ),
    _cause(
        r"Failed to set up mount namespacing: (?:/run/systemd/(?:unit-root|mount-rootfs))?(?P<path>/\S+): No such file",
        "{path} is missing, and the unit needs to write there",
        "if its disk is just not mounted, mount it; otherwise run `deploy` to create etcd's directories",
    ),
    _cause(
        r"Failed to set up mount namespacing: (?P<why>.+)|status=226/NAMESPACE",
        "systemd cannot set up the unit's sandbox on this host, or a directory in the unit is missing: {why}",
        "in a container without mount namespaces, set `service: {{ProtectSystem: null, PrivateTmp: null, "
        "PrivateDevices: null, ProtectHome: null, ProtectKernelTunables: null, ProtectControlGroups: null}}`",
    ),
    _cause(
        r"Failed to adjust resource limit (?P<limit>\S+):|(?P<limit2>LIMITS) spawning|status=205/LIMITS",
        "the host does not let the unit raise its limits ({limit})",
        "lower the limit in the inventory, for example `service: {{LimitNOFILE: 20000}}`, or raise the container's limit",
    ),
    _cause(
        r"Failed to (?:adjust OOM setting|set OOM score)|OOM_ADJUST spawning|status=206/OOM_ADJUST",
        "the host does not let the unit lower its OOM score",
        "set `service: {{OOMScoreAdjust: 0}}` in the inventory",
    ),
    _cause(
        r"NICE spawning|status=201/NICE",
        "the host does not let the unit raise its priority",
        "set `service: {{Nice: 0}}` in the inventory",
    ),
    _cause(
        r"A process of this unit has been killed by the OOM killer|Failed with result 'oom-kill'",
        "the kernel killed etcd: the host is out of memory, or the unit has reached its own MemoryMax",
        "if `MemoryMax` is set, raise it under `service` in the inventory (check with `systemctl show -p MemoryMax etcd` on "
        "{node}); otherwise give {node} more memory, or stop the process that uses it up (`dmesg | grep -i oom`)",
        Topic.MEMORY,
    ),
    _cause(
        r"code=killed, status=9/KILL",
        "etcd was killed (SIGKILL), either by the kernel for lack of memory or by hand",
        "check `dmesg | grep -i oom` on {node}; if memory ran out, add more or stop the process that uses it up",
        Topic.MEMORY,
    ),
    _cause(
        r"status=31/SYS",
        "the unit's system call filter stopped etcd",
        "set `service: {{SystemCallFilter: null}}` in the inventory, and report this as a bug",
    ),
    # -- flags --------------------------------------------------------------------------------------
    _cause(
        r"flag provided but not defined: -(?P<flag>\S+)",
        "this etcd version does not support the flag --{flag}",
        "remove `{flag}` from `settings`, or deploy a version that supports it",
        Topic.SETTINGS,
    ),
    _cause(
        r"unexpected TLS cipher suite (?P<value>\S+)",
        "this etcd version does not support the cipher suite {value}",
        "fix `settings.cipher-suites` in the inventory",
        Topic.SETTINGS,
    ),
    _cause(
        r'invalid (?:boolean )?value "(?P<value>[^"]*)" for (?:flag )?-?(?P<flag>[\w-]+): (?P<why>.+)',
        "--{flag} cannot be {value}: {why}",
        "fix `settings.{flag}` in the inventory",
        Topic.SETTINGS,
    ),
    _cause(
        r"error parsing CompactionRetention: (?P<why>.+)",
        "--auto-compaction-retention is invalid: {why}",
        "fix `settings.auto-compaction-retention` in the inventory (use `1h`, or a number)",
        Topic.SETTINGS,
    ),
    _cause(
        r"panic: unrecognized level: \"(?P<value>[^\"]*)\"",
        "--log-level cannot be {value}",
        "fix `settings.log-level` in the inventory",
        Topic.SETTINGS,
    ),
    _cause(
        r"failed to verify flags: (?P<why>.+)|(?:error verifying flags|unexpected error setting up etcd), (?P<why2>.+)",
        "etcd rejects its settings: {why}",
        "fix `settings` in the inventory",
        Topic.SETTINGS,
    ),
    # -- identity and data ------------------------------------------------------------------------
    _cause(
        r"member (?P<id>[0-9a-f]+) has already been bootstrapped",
        "the cluster already knows this member, but it started without its data: that was wiped, moved or is not mounted",
        "if its disk is just not mounted, mount it and run `start`; otherwise run {new_data}",
    ),
    _cause(
        r"tocommit\((?P<index>\d+)\) is out of range \[lastIndex\((?P<last>\d+)\)\]",
        "its data directory lacks entries that this member acknowledged (it has {last} of {index}): it was wiped, or "
        "restored from an old copy",
        "run {new_data}; never start this member again with its present data",
        Topic.DATA,
    ),
    _cause(
        r"(?:the member has been permanently removed from the cluster|data-dir used by this member must be removed)",
        "this member was permanently removed from the cluster",
        "run `replace-node --name {node}` to move its data aside and add it again, or remove {node} from the inventory",
    ),
    _cause(
        r"failed to delete member from store",
        "its log has the removal of a zombie member, which etcd cannot apply (etcd-io/etcd#20967)",
        "run `recover --salvage`, which keeps the keys, and writes a new member list",
        Topic.MEMBER_LIST,
    ),
    _cause(
        r"found data inconsistency with peers",
        "its data differs from that of another member, and etcd does not know which of them is right",
        "keep its data, which may be the good copy. Run `compare` to see which member differs",
    ),
    _cause(
        r"cluster ID mismatch",
        "this member and the others were started as different clusters (with a different token or different peer URLs)",
        "run `status` to see which member differs; if {node} never held data that you need, `replace-node --name {node}` "
        "moves its data aside and adds it again",
    ),
    _cause(
        r"(?:error validating peerURLs|member count is unequal|unmatched member while checking PeerURLs)(?P<why>.*)",
        "the member list of the running cluster differs from the one in its unit{why}",
        "compare `etcdctl -c 'member list'` with the inventory; `members` names the task that fixes each difference",
        Topic.SETUP,
    ),
    _cause(
        r"couldn't find local name \"(?P<name>[^\"]+)\" in the initial cluster|--initial-cluster (?:must|has) (?P<why>.+)"
        r"|--initial-advertise-peer-urls.* has \S+ but missing",
        "initial-cluster does not name this member with its own peer URL",
        "run `systemctl cat etcd` on {node} and look for an override in etcd.service.d",
        Topic.SETUP,
    ),
    _cause(
        r"cannot fetch cluster info from peer urls",
        "no other member responds to it",
        "check the other members with `health` and `logs`: {node} can start only if one of them responds on its peer port",
        Topic.PEERS,
    ),
    _cause(
        r"(?:no space left on device|disk quota exceeded)",
        "its disk had no space or no inodes left",
        "check `df -h` and `df -i` on {node} and free some space, then run `start`",
    ),
    _cause(
        r"input/output error",
        "its disk reports errors",
        "see `dmesg` on {node} and repair the file system, then run `start`. If the disk is broken, mount a new one and "
        "run {new_data}",
    ),
    *(
        _cause(
            rf"^(?!.*(?:{NOT_DAMAGE.pattern})).*(?:{pattern})",
            f"its data directory is damaged: {symptom}",
            "do not repair or delete it by hand; run {new_data}",
            Topic.DATA,
        )
        for symptom, pattern in _DAMAGE.items()
    ),
    _cause(
        r"mvcc: database space exceeded|alarm:NOSPACE",
        "the database has reached its quota: reads work, writes do not",
        "run `alarms.resolve`, or raise `settings.quota-backend-bytes`",
    ),
    _cause(
        r"(?:failed to lock file|file already locked|db file is flocked by another process|boltdb.*timeout)",
        "another etcd is using its data directory",
        "find the other etcd with `ps -C etcd -o pid,args` on {node}, and stop it",
    ),
    _cause(
        r"listen tcp (?P<address>\S+): bind: permission denied",
        "the user etcd may not listen on ports below 1024",
        "choose other `ports`",
        Topic.SETUP,
    ),
    _cause(
        r"open (?P<path>\S+): permission denied|(?P<path2>/\S+): permission denied"
        r"|cannot write to data directory|[Pp]ermission denied",
        "the user etcd may not read or write {path}",
        "check `namei -l {path}` on {node} (data must be etcd:etcd 0700, keys root:etcd 0640), then run `deploy`",
        Topic.SETUP,
    ),
    # -- addresses ----------------------------------------------------------------------------------
    _cause(
        r"listen tcp (?P<address>\S+): bind: address already in use",
        "another process listens on {address}",
        "find that process with `sudo ss -ltnp` on {node} and stop it, or choose other `ports`",
        Topic.SETUP,
    ),
    _cause(
        r"listen tcp (?P<address>\S+): bind: cannot assign requested address",
        "etcd cannot listen on {address}, because it sees no such address",
        "run `readdress` if the inventory already has an address that `ip addr` shows on {node}; otherwise fix "
        "`nodes.{node}` (etcd listens on `address`, and other members connect to `advertise`)",
        Topic.SETUP,
    ),
    # -- certificates -------------------------------------------------------------------------------
    _cause(
        r"open (?P<path>\S+\.(?:crt|key|pem)): no such file or directory",
        "{path} is missing",
        "run `deploy` to write the certificates",
        Topic.SETUP,
    ),
    _cause(
        r"private key does not match public key",
        "a certificate does not match its key",
        "run `deploy` to write both",
    ),
    _cause(
        r"certificate has expired or is not yet valid: current time (?P<now>\S+) is before (?P<until>\S+)",
        "a certificate is not valid before {until}, but this host's time is {now}: a clock is wrong",
        "check `timedatectl` on all hosts and on this computer, set the clocks by NTP, then run the task again",
    ),
    _cause(
        r"certificate has expired or is not yet valid: current time (?P<now>\S+) is after (?P<until>\S+)",
        "a certificate expired on {until}, and this host's time is {now}",
        "if the clock is right, run `deploy` to renew the expired certificates",
    ),
    _cause(
        r"certificate is valid for (?P<valid>.+?), not (?P<wanted>[^\s\"')]+)",
        "a certificate is valid for {valid}, but the connection is with {wanted}",
        "if {wanted} is that node's address, add it to the node's `names` and run `deploy`. Possible causes are NAT, an "
        "old certificate, or another machine or process at this address",
    ),
    _cause(
        r"tls: \"?(?P<source>[0-9a-fA-F.:]+)\"? does not match any of DNSNames \[(?P<names>.*?)\]",
        "etcd rejects a peer that connects from {source}, because its certificate ({names}) does not name that address",
        "add {source} to that node's `names` in the inventory, then run `deploy`; `check` shows which node it is. "
        "The cause is NAT or a second network interface",
    ),
    _cause(
        r"certificate signed by unknown authority|unknown certificate authority|unknown authority",
        "the members do not trust the same CA",
        "one member still uses the certificates of an earlier cluster: run `deploy` with this cluster's certs folder; "
        "`check` shows which node it is",
    ),
    _cause(
        r"remote error: tls: bad certificate",
        "the other side does not accept this node's certificate",
        "run `logs`: the other node's journal has the reason",
        Topic.PEERS,
    ),
    # -- no quorum ----------------------------------------------------------------------------------
    _cause(
        r"dial tcp: lookup (?P<peers>[^\s:]+)",
        "its host cannot resolve {peers}",
        "correct DNS, or /etc/hosts on {node}; `check` tests the names on every host",
        Topic.PEERS,
    ),
    _cause(
        r"dial tcp (?P<peers>\S+): (?:i/o timeout|connect: no route to host|connect: connection timed out)",
        "packets to {peers} are lost or rejected: a firewall blocks them, or the address is wrong",
        "open the peer port between all nodes; `check` tests every pair",
        Topic.PEERS,
    ),
    _cause(
        r"dial tcp (?P<peers>\S+): connect: connection refused",
        "nothing listens on {peers} (those members are not running), or a firewall rejects the connection",
        "find out why they are not running with `logs` and `health`; `check` tests the network",
        Topic.PEERS,
    ),
    _cause(
        r"too many open files|file descriptor limit of etcd process is too low",
        "etcd has too few file descriptors",
        "raise `service: {{LimitNOFILE: …}}` in the inventory",
    ),
    _cause(
        r"etcdserver: no leader|failed to publish local member to cluster through raft|request timed out"
        r"|context deadline exceeded",
        "etcd is running, but there is no leader: too few members have joined",
        "check the other nodes with `health` and `logs`",
        Topic.PEERS,
    ),
    # -- last, because the lines before a timeout say what etcd has waited for -------------------------
    _cause(
        r"start(?:-pre)? operation timed out",
        "systemd gave up the start before etcd was ready",
        "if etcd only needs longer, remove TimeoutStartSec from `service` in the inventory, or from the drop-in that "
        "sets it; the default is infinity",
    ),
)
