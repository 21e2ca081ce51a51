"""Why an etcd does not start: what its journal shows, what that means, and what helps.

Data only. Every pattern was taken from real output of etcd 3.4 to 3.7 and systemd.
The first cause that matches is shown, so the more specific causes come first.
"""

import re
from dataclasses import dataclass
from enum import Enum, auto

from ...desired.layout import Layout
from ...values.fix import NO_FIX, Fix, by_hand, run, see, steps, when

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
    CLUSTER = auto()
    """`if_ours` is a task that also works on an attached cluster."""
    SETTINGS = auto()
    SETUP = auto()
    """An address, a file or a member list that its settings name."""
    PEERS = auto()
    """It does not reach the others. Members that are not the cause log this too."""


@dataclass(frozen=True)
class Cause:
    """A known line of a journal. The groups of `pattern`, and `{node}`, are filled into its texts.

    A pattern cannot name a group twice, so `path2` fills `{path}`.
    """

    pattern: str
    """Looked for in "msg: error" of etcd's JSON, or in the plain text of other lines."""
    means: str
    by_hand: str = ""
    """What helps on any installation."""
    if_ours: Fix = NO_FIX
    """What follows that on our own installation."""
    kind: Topic = Topic.OWN
    new_data: str = ""
    """The condition under which the member needs new data, if there is one."""


_THEN_DEPLOY = NO_FIX.then(run("deploy"))
_THEN_START = NO_FIX.then(run("start"))
_REJOIN = run("replace-node", name="{node}").remark("to move its data aside and add it again")


def _setting(pattern: str, means: str, edit: str) -> Cause:
    """Describe a setting that etcd rejects. On another tool's cluster, `connectivity/start_rules.py` finds its place."""
    fix = by_hand(f"{edit}, if it is wrong there").then(run("deploy").which("rewrites the unit"))
    return Cause(pattern, means, if_ours=fix, kind=Topic.SETTINGS)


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
    Cause(
        r"(?:Failed to execute|Failed at step EXEC spawning)(?: command)? ?(?P<path>/\S+?)?:? ?(?P<why>Exec format error)",
        "the etcd binary was built for a different CPU architecture",
        "compare `uname -m` and `file -L {path}` on {node}",
        _THEN_DEPLOY,
    ),
    Cause(
        r"(?P<path>/\S*(?:bin|/v[0-9.]+)/etcd(?:ctl|utl)?): Operation not permitted",
        "the host does not allow {path} to run",
        f"if fapolicyd is active on {{node}}, run {TRUST_PROGRAMS} there",
        NO_FIX.then("run the task again"),
    ),
    Cause(
        r"Unable to locate executable '(?P<path>[^']+)': (?P<why>.+)"
        r"|(?:Failed to execute|Failed at step EXEC spawning)(?: command)? ?(?P<path2>/\S+?)?: (?P<why2>.+)",
        "systemd cannot run the etcd binary: {why}",
        "on {node}, check `ls -lL {path}`, `findmnt -T {path}` (look for noexec) and, if SELinux is enforcing, "
        "`ausearch -m avc`",
        _THEN_DEPLOY,
    ),
    Cause(
        r"Failed to set up mount namespacing: (?:/run/systemd/(?:unit-root|mount-rootfs))?(?P<path>/\S+): No such file",
        "{path} is missing, and the unit needs to write there",
        "if the disk of {path} is just not mounted, mount it",
        when("otherwise", run("deploy").remark("to create etcd's directories")),
    ),
    Cause(
        r"Failed to set up mount namespacing: (?P<why>.+)|status=226/NAMESPACE",
        "systemd cannot set up the unit's sandbox on this host, or a directory in the unit is missing: {why}",
        if_ours=by_hand(
            "in a container without mount namespaces, set `service: {{ProtectSystem: null, PrivateTmp: null, "
            "PrivateDevices: null, ProtectHome: null, ProtectKernelTunables: null, ProtectControlGroups: null}}`"
        ),
    ),
    Cause(
        r"Failed to adjust resource limit (?P<limit>\S+):|(?P<limit2>LIMITS) spawning|status=205/LIMITS",
        "the host does not let the unit raise its limits ({limit})",
        if_ours=by_hand(
            "lower the limit in the inventory, for example `service: {{LimitNOFILE: 20000}}`, or raise the container's limit"
        ),
    ),
    Cause(
        r"Failed to (?:adjust OOM setting|set OOM score)|OOM_ADJUST spawning|status=206/OOM_ADJUST",
        "the host does not let the unit lower its OOM score",
        if_ours=by_hand("set `service: {{OOMScoreAdjust: 0}}` in the inventory"),
    ),
    Cause(
        r"NICE spawning|status=201/NICE",
        "the host does not let the unit raise its priority",
        if_ours=by_hand("set `service: {{Nice: 0}}` in the inventory"),
    ),
    Cause(
        r"A process of this unit has been killed by the OOM killer|Failed with result 'oom-kill'",
        "the kernel killed etcd: the host is out of memory, or the unit has reached its own MemoryMax",
        "give {node} more memory, or stop the process that uses it up (`dmesg | grep -i oom`)",
    ),
    Cause(
        r"code=killed, status=9/KILL",
        "etcd was killed (SIGKILL), either by the kernel for lack of memory or by hand",
        "check `dmesg | grep -i oom` on {node}; if memory ran out, add more or stop the process that uses it up",
    ),
    Cause(
        r"status=31/SYS",
        "the unit's system call filter stopped etcd",
        if_ours=by_hand(
            "set `service: {{SystemCallFilter: null}}` in the inventory, and report this as a bug"
        ),
    ),
    # -- flags --------------------------------------------------------------------------------------
    _setting(
        r"flag provided but not defined: -(?P<flag>\S+)",
        "this etcd version does not support the flag --{flag}",
        "remove `{flag}` from `settings`, or deploy a version that supports it",
    ),
    _setting(
        r"unexpected TLS cipher suite (?P<value>\S+)",
        "this etcd version does not support the cipher suite {value}",
        "fix `settings.cipher-suites` in the inventory",
    ),
    Cause(
        r'invalid (?:boolean )?value "(?P<value>[^"]*)" for (?P<variable>ETCD_\w+): (?P<why>.+)',
        "{variable} cannot be {value}: {why}",
        "correct or remove {variable}, in the file that `systemctl cat etcd` shows on {node}",
        _THEN_DEPLOY,
        kind=Topic.SETTINGS,
    ),
    _setting(
        r'invalid (?:boolean )?value "(?P<value>[^"]*)" for (?:flag )?-?(?P<flag>[\w-]+): (?P<why>.+)',
        "--{flag} cannot be {value}: {why}",
        "fix `settings.{flag}` in the inventory",
    ),
    _setting(
        r"error parsing CompactionRetention: (?P<why>.+)",
        "--auto-compaction-retention is invalid: {why}",
        "fix `settings.auto-compaction-retention` in the inventory (use `1h`, or a number)",
    ),
    _setting(
        r"panic: unrecognized level: \"(?P<value>[^\"]*)\"",
        "--log-level cannot be {value}",
        "fix `settings.log-level` in the inventory",
    ),
    _setting(
        r"failed to verify flags: (?P<why>.+)|(?:error verifying flags|unexpected error setting up etcd), (?P<why2>.+)",
        "etcd rejects its settings: {why}",
        "fix `settings` in the inventory",
    ),
    # -- identity and data ------------------------------------------------------------------------
    Cause(
        r"member (?P<id>[0-9a-f]+) has already been bootstrapped",
        "the cluster already knows this member, but it started without its data: that was wiped, moved or is not mounted",
        "if its disk is just not mounted, mount it",
        _THEN_START,
        new_data="otherwise",
    ),
    Cause(
        r"tocommit\((?P<index>\d+)\) is out of range \[lastIndex\((?P<last>\d+)\)\]",
        "its data directory lacks entries that this member acknowledged (it has {last} of {index}): it was wiped, or "
        "restored from an old copy",
        "never start this member again with its present data",
        new_data="instead",
        kind=Topic.DATA,
    ),
    Cause(
        r"(?:the member has been permanently removed from the cluster|data-dir used by this member must be removed)",
        "this member was permanently removed from the cluster",
        if_ours=_REJOIN.or_else("remove {node} from the inventory"),
    ),
    Cause(
        r"failed to delete member from store",
        "its log has the removal of a zombie member, which etcd cannot apply (etcd-io/etcd#20967)",
        if_ours=when("if the cluster has no quorum", run("recover", salvage=True)).which(
            "keeps the keys, and writes a new member list"
        ),
        kind=Topic.CLUSTER,
    ),
    Cause(
        r"found data inconsistency with peers",
        "its data differs from that of another member, and etcd does not know which of them is right",
        if_ours=steps(
            "keep its data, which may be the good copy", run("compare").remark("to see which member differs")
        ),
        kind=Topic.CLUSTER,
    ),
    Cause(
        r"cluster cannot be downgraded|server version is lower than determined cluster version",
        "its program is of an older minor version than its data",
        "put the newer program back on {node}",
        kind=Topic.SETUP,
    ),
    Cause(
        r"cluster ID mismatch",
        "this member and the others were started as different clusters (with a different token or different peer URLs)",
        if_ours=steps(
            run("status").remark("to see which member differs"),
            when("if it never held data that you need", _REJOIN),
        ),
    ),
    Cause(
        r"(?:error validating peerURLs|member count is unequal|unmatched member while checking PeerURLs)",
        "the member list of the running cluster differs from the one in its settings",
        if_ours=see("members").which("names the task that fixes each difference from the inventory"),
        kind=Topic.SETUP,
    ),
    Cause(
        r"couldn't find local name \"(?P<name>[^\"]+)\" in the initial cluster|--initial-cluster (?:must|has) (?P<why>.+)"
        r"|--initial-advertise-peer-urls.* has \S+ but missing",
        "initial-cluster does not name this member with its own peer URL",
        if_ours=by_hand("run `systemctl cat etcd` on {node} and look for an override in etcd.service.d"),
        kind=Topic.SETUP,
    ),
    Cause(
        r"cannot fetch cluster info from peer urls",
        "no other member responds to it",
        "check the other members with `health` and `logs`: {node} can start only if one of them responds on its peer port",
        kind=Topic.PEERS,
    ),
    Cause(
        r"(?:no space left on device|disk quota exceeded)",
        "its disk had no space or no inodes left",
        "check `df -h` and `df -i` on {node} and free some space",
        _THEN_START,
    ),
    Cause(
        r"input/output error",
        "its disk reports errors",
        "see `dmesg` on {node} and repair the file system",
        _THEN_START,
        new_data="if the disk is broken, once a new one is mounted",
    ),
    *(
        Cause(
            rf"^(?!.*(?:{NOT_DAMAGE.pattern})).*(?:{pattern})",
            f"its data directory is damaged: {symptom}",
            "do not repair or delete it by hand",
            new_data="instead",
            kind=Topic.DATA,
        )
        for symptom, pattern in _DAMAGE.items()
    ),
    Cause(
        r"mvcc: database space exceeded|alarm:NOSPACE",
        "the database has reached its quota: reads work, writes do not",
        if_ours=run("alarms.resolve").or_else("raise `settings.quota-backend-bytes`"),
    ),
    Cause(
        r"(?:failed to lock file|file already locked|db file is flocked by another process|boltdb.*timeout)",
        "another etcd is using its data directory",
        "find the other etcd with `ps -C etcd -o pid,args` on {node}, and stop it",
    ),
    Cause(
        r"listen tcp (?P<address>\S+): bind: permission denied",
        "the user etcd may not listen on ports below 1024",
        if_ours=by_hand("choose other `ports`"),
        kind=Topic.SETUP,
    ),
    Cause(
        r"(?<![\w.])(?P<path>/\S+?)(?:/\.touch)?: permission denied",  # etcd tests a folder with .touch
        "the user etcd may not read or write {path}",
        "check `namei -l {path}` on {node}, and give etcd's user access",
        _THEN_DEPLOY,
        kind=Topic.SETUP,
    ),
    Cause(
        r"mkdir (?P<path>[\w.-]+\.etcd): permission denied",
        "it gets no data-dir, and may not create the default one, {path}",
        kind=Topic.SETUP,
    ),
    Cause(
        r"cannot write to data directory|[Pp]ermission denied",
        "the user etcd may not use one of its files",
        if_ours=run("deploy").which("corrects the owners and modes of its files"),
        kind=Topic.SETUP,
    ),
    # -- addresses ----------------------------------------------------------------------------------
    Cause(
        r"listen tcp (?P<address>\S+): bind: address already in use",
        "another process listens on {address}",
        "find that process with `sudo ss -ltnp` on {node} and stop it",
        NO_FIX.or_else("choose other `ports`"),
        kind=Topic.SETUP,
    ),
    Cause(
        r"listen tcp (?P<address>\S+): bind: cannot assign requested address",
        "etcd cannot listen on {address}, because it sees no such address",
        if_ours=steps(
            run("readdress").remark(
                "if the inventory already has an address that `ip addr` shows on that host"
            ),
            "otherwise fix `nodes.{node}` (etcd listens on `address`, and other members connect to `advertise`)",
        ),
        kind=Topic.SETUP,
    ),
    # -- certificates -------------------------------------------------------------------------------
    Cause(
        r"open (?P<path>\S+\.(?:crt|key|pem)): no such file or directory",
        "{path} is missing",
        if_ours=run("deploy").remark("to write the certificates"),
        kind=Topic.SETUP,
    ),
    Cause(
        r"private key does not match public key",
        "a certificate does not match its key",
        if_ours=run("deploy").remark("to write both"),
    ),
    Cause(
        r"certificate has expired or is not yet valid: current time (?P<now>\S+) is before (?P<until>\S+)",
        "a certificate is not valid before {until}, but this host's time is {now}: a clock is wrong",
        "check `timedatectl` on all hosts and on this computer, and set the clocks by NTP",
        NO_FIX.then("run the task again"),
    ),
    Cause(
        r"certificate has expired or is not yet valid: current time (?P<now>\S+) is after (?P<until>\S+)",
        "a certificate expired on {until}, and this host's time is {now}",
        if_ours=when("if the clock is right", run("deploy").remark("to renew the expired certificates")),
    ),
    Cause(
        r"certificate is valid for (?P<valid>.+?), not (?P<wanted>[^\s\"')]+)",
        "a certificate is valid for {valid}, but the connection is with {wanted}",
        if_ours=steps(
            by_hand("if {wanted} is that node's address, add it to the node's `names`").also(run("deploy")),
            "otherwise look for NAT, an old certificate, or another machine or process at this address",
        ),
    ),
    Cause(
        r"tls: \"?(?P<source>[0-9a-fA-F.:]+)\"? does not match any of DNSNames \[(?P<names>.*?)\]",
        "etcd rejects a peer that connects from {source}, because its certificate ({names}) does not name that address, "
        "as with NAT or a second network interface",
        if_ours=by_hand(
            "add {source} to that node's `names` in the inventory (`check` shows which node it is)"
        ).then(run("deploy")),
    ),
    Cause(
        r"certificate signed by unknown authority|unknown certificate authority|unknown authority",
        "the members do not trust the same CA: one may still use the certificates of an earlier cluster",
        if_ours=run("deploy").remark("with this cluster's certs folder (`check` shows which node it is)"),
    ),
    Cause(
        r"remote error: tls: bad certificate",
        "the other side does not accept this node's certificate",
        "read the reason in the other node's journal, with `logs`",
        kind=Topic.PEERS,
    ),
    # -- no quorum ----------------------------------------------------------------------------------
    Cause(
        r"dial tcp: lookup (?P<peers>[^\s:]+)",
        "its host cannot resolve {peers}",
        "correct DNS, or /etc/hosts on {node}; `check` tests the names on every host",
        kind=Topic.PEERS,
    ),
    Cause(
        r"dial tcp (?P<peers>\S+): (?:i/o timeout|connect: no route to host|connect: connection timed out)",
        "packets to {peers} are lost or rejected: a firewall blocks them, or the address is wrong",
        "open the peer port between all nodes; `check` tests every pair",
        kind=Topic.PEERS,
    ),
    Cause(
        r"dial tcp (?P<peers>\S+): connect: connection refused",
        "nothing listens on {peers} (those members are not running), or a firewall rejects the connection",
        "find out why they are not running with `logs` and `health`; `check` tests the network",
        kind=Topic.PEERS,
    ),
    Cause(
        r"too many open files|file descriptor limit of etcd process is too low",
        "etcd has too few file descriptors",
        if_ours=by_hand("raise `service: {{LimitNOFILE: …}}` in the inventory"),
    ),
    Cause(
        r"etcdserver: no leader|failed to publish local member to cluster through raft|request timed out"
        r"|context deadline exceeded",
        "etcd is running, but there is no leader: too few members have joined",
        "check the other nodes with `health` and `logs`",
        kind=Topic.PEERS,
    ),
    # -- last, because the lines before a timeout say what etcd has waited for -------------------------
    Cause(
        r"start(?:-pre)? operation timed out",
        "systemd gave up the start before etcd was ready",
        if_ours=by_hand(
            "if etcd only needs longer, remove TimeoutStartSec from `service` in the inventory, or from the drop-in that "
            "sets it; the default is infinity"
        ),
    ),
)
