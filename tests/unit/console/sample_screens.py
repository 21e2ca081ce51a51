"""Every view that has rows, filled with the reports of a cluster that has run for a year."""

from dataclasses import replace
from datetime import timedelta
from pathlib import Path

from etcdctl_remote.console.run import plans
from etcdctl_remote.console.run.copies import copies_table
from etcdctl_remote.console.terminal.commands import Commands
from etcdctl_remote.console.terminal.style import plain
from etcdctl_remote.desired.host.schedule import Schedule
from etcdctl_remote.desired.inventory.model import ClusterSpec, NodeSpec, Version
from etcdctl_remote.engine.installation.discovery.found import FoundEtcd
from etcdctl_remote.features.adoption import views as adoption
from etcdctl_remote.features.adoption.write_inventory import FoundCluster
from etcdctl_remote.features.attach import views as attached
from etcdctl_remote.features.attach.attach import AttachResult
from etcdctl_remote.features.attach.installation.locate import Located
from etcdctl_remote.features.backups.known import KnownBackup
from etcdctl_remote.features.backups.list import Listings, StoreListing
from etcdctl_remote.features.backups.schedule import ScheduleReport
from etcdctl_remote.features.backups.stored.listing import Listing
from etcdctl_remote.features.backups.stored.manifest import Content
from etcdctl_remote.features.backups.stored.on_nodes import OnNode
from etcdctl_remote.features.backups.stored.retention import Decision
from etcdctl_remote.features.backups.timer_backups import TimerBackups
from etcdctl_remote.features.backups.verify import Verification, VerifyResult
from etcdctl_remote.features.backups.views import backup_results, schedule
from etcdctl_remote.features.backups.views.all_backups import AllBackups
from etcdctl_remote.features.certificates.views import certificates
from etcdctl_remote.features.compare import views as comparison
from etcdctl_remote.features.compare.comparison import Comparison
from etcdctl_remote.features.diagnose import views as diagnosis
from etcdctl_remote.features.diagnose.diagnose import Findings
from etcdctl_remote.features.diagnose.evidence import Evidence
from etcdctl_remote.features.diagnose.timeline import Moment
from etcdctl_remote.features.maintain.maintain import Report
from etcdctl_remote.features.maintain.views.report import report_text
from etcdctl_remote.features.members import views as members
from etcdctl_remote.features.members.members import MemberRow, Members
from etcdctl_remote.features.releases import views as versions
from etcdctl_remote.features.releases.newer_patches import PublishedPatches
from etcdctl_remote.features.releases.versions import NodeVersion, Versions
from etcdctl_remote.features.status.may import GateAnswer
from etcdctl_remote.features.status.overview import Summary
from etcdctl_remote.features.status.report import Status
from etcdctl_remote.features.status.usage import Share, Usage, tree
from etcdctl_remote.features.status.views import audit, may, overview, reports, usage, watch
from etcdctl_remote.features.status.views.health import health_table
from etcdctl_remote.features.status.watch.timeline import Counters, MemberReading
from etcdctl_remote.features.status.watch.watch import Watch
from etcdctl_remote.features.upkeep import views as alarms
from etcdctl_remote.features.upkeep.alarms import Alarms
from etcdctl_remote.observed.certificates.report_model import CertReport, Row, Validity
from etcdctl_remote.observed.data.copies import CopyKind, DataCopy, rank
from etcdctl_remote.observed.health import EndpointHealth, HealthReport, MemberView, StatusRow
from etcdctl_remote.observed.host.findings import CheckResult, Grade
from etcdctl_remote.observed.member.alarms import Alarm
from etcdctl_remote.observed.member.member_state import Endpoint
from etcdctl_remote.observed.state import ClusterState
from etcdctl_remote.pki.inspect import read_leaf
from etcdctl_remote.pki.profiles import Kind
from etcdctl_remote.plan.quorum_gate import Act, Verdict
from etcdctl_remote.plan.step import Plan, Stage
from etcdctl_remote.plan.steps.node import RestartEtcd
from etcdctl_remote.remote.runners import KUBEADM_MANIFEST, StaticPod
from etcdctl_remote.values.finding import Finding, Layer
from etcdctl_remote.values.fix import run
from tests.unit.features.adoption.installations import installation
from tests.unit.features.backups.stored.manifests import NOW, manifest
from tests.unit.observed.certificates.certificate_states import generation

WIDTH = 80
ID = 0x81F4F76F13DBA16D
SIZE = 345 << 20
REVISION = 12_345_678
VERSION = Version(3, 6, 14)
YEAR = timedelta(days=365)


class Sample:
    """The names in all reports. Only the first node, `bad`, has a problem.

    `node` and `host` are patterns, in which `{}` becomes the node's number.
    """

    def __init__(self, cluster, node, host, store, user):
        self.cluster = cluster
        self.store = store
        self.user = user
        self.hosts = {node.format(number): host.format(number) for number in (1, 2, 3)}
        self.nodes = tuple(self.hosts)
        self.bad, *self.good = self.nodes
        self.error = (
            f"cannot connect to {self.hosts[self.bad]}: Connection timed out; see `logs --node {self.bad}`"
        )
        nodes = tuple(NodeSpec(*each) for each in self.hosts.items())
        self.spec = ClusterSpec(cluster, VERSION, nodes, Path(cluster, "inventory.yaml"))
        content = Content(revision=REVISION, compacted=1, keys=123_456, hash=1)
        self.backup = replace(manifest(cluster=cluster), size=SIZE, stored_size=SIZE, content=content)


SHORT = Sample(cluster="prod", node="n{}", host="10.0.0.1{}", store="/srv/backups/prod", user="alice@laptop")
LONG = Sample(
    cluster="payments-frankfurt-production",
    node="etcd-frankfurt-production-0{}",
    host="etcd-0{}.frankfurt.production.example.com",
    store="s3://example-infrastructure-backups-eu-central-1/etcd/payments-frankfurt-production",
    user="alexandra.richardson@bastion-frankfurt-01",
)


def screens(sample):
    """Return, for the name of each screen, its text and the names that it must show."""
    # Each group yields a screen's name, its view, and the names that it must show.
    groups = (_status, _members, _checks, _certificates, _backups, _journal, _data, _changes)
    texts = {
        name: (view.text(plain, WIDTH), names) for group in groups for name, view, names in group(sample)
    }
    return texts | {"status --watch": (_watch_frame(sample), sample.nodes)}


def _status(sample):
    rows = [StatusRow(sample.bad, ID, "unreachable", error=sample.error)]
    rows += [
        StatusRow(
            node,
            ID,
            "voter",
            version="3.6.14",
            db_size=SIZE,
            db_in_use=SIZE,
            raft_term=12,
            raft_index=REVISION,
            applied_lag=0,
            alarms=(),
            cert_days=364,
        )
        for node in sample.good
    ]
    findings = (Finding("unhealthy", sample.error, nodes=(sample.bad,)),)
    status = Status(
        sample.cluster,
        cluster_id=ID,
        version="3.6.14",
        leader=sample.good[0],
        tolerates=0,
        members=tuple(rows),
        findings=findings,
        unhealthy=(sample.bad,),
    )
    yield "status", reports.status_table(status, terminal=True), sample.nodes

    links = {(sample.good[0], sample.bad): "refused", (sample.bad, sample.good[0]): "ok"}
    yield "status, connections", reports.status_table(replace(status, links=links)), sample.nodes

    backup = f"{sample.good[0]}:{sample.cluster}-20270101T000000Z.db"
    copies = [
        DataCopy(sample.bad, CopyKind.MEMBER, "database damaged, log sound", ID, revision=REVISION),
        DataCopy(backup, CopyKind.TIMER, "taken by the timer", ID + 1, revision=REVISION),
    ]
    yield "copies", copies_table(rank(copies)), [sample.bad, backup]

    path = sample.spec.source
    yield "overview, headings", overview.OverviewRow([path]), ["INVENTORY"]
    listings = _listings(sample)
    known = (KnownBackup(sample.backup.taken_at, drilled=True),)
    summary = Summary(path, status, listings, known=known, at=listings.read_at)
    yield "overview", overview.OverviewRow([path], summary), [str(path)]

    endpoint = EndpointHealth(
        sample.bad, f"https://{sample.hosts[sample.bad]}:2379", healthy=True, took_ms=9.5
    )
    yield "health", health_table(HealthReport(sample.cluster, (endpoint,))), []

    nodes = (
        NodeVersion(sample.bad, None, sample.error),
        *(NodeVersion(node, VERSION) for node in sample.good),
    )
    report = Versions(
        sample.cluster,
        wanted=VERSION,
        nodes=nodes,
        newest=(VERSION,),
        hits=(),
        advice=(),
        unlisted=(),
        date="2026-12-20",
    )
    yield "versions", versions.versions_table(report, PublishedPatches("https://example.com")), sample.nodes


def _watch_frame(sample):
    watcher = Watch(sample.cluster, {})
    endpoint = Endpoint(
        cluster_id=ID,
        member_id=ID,
        version="3.6.14",
        leader=ID,
        raft_term=2,
        raft_index=9,
        raft_applied=9,
        db_size=SIZE,
        db_in_use=SIZE,
        learner=False,
        revision=1,
    )
    reading = MemberReading(
        at=0,
        status=endpoint,
        members=(),
        counters=Counters(at=0, started=1, writes=0, fsync={}, round_trip={}, quota=2 << 30),
    )
    watcher.timeline.advance(dict.fromkeys(sample.nodes, reading), at=0, when=NOW)
    return "\n".join(watch.frame(watcher, plain, WIDTH))


def _members(sample):
    fix = f"it has lost its data: run `replace-node --name {sample.bad}`"
    bad, *good = (
        MemberRow("voter", ID, node, (f"https://{host}:2380",), node) for node, host in sample.hosts.items()
    )
    report = Members(sample.cluster, (replace(bad, role="unstarted", fix=fix), *good), known=True)
    yield "members", members.members_table(replace(report, rows=(bad, *good))), sample.nodes
    yield "members, with advice", members.members_table(report), sample.nodes
    stranger = replace(bad, role="ghost", node=None)
    yield (
        "members, not in inventory",
        members.members_table(replace(report, rows=(stranger, *good))),
        sample.nodes,
    )

    alarm = Alarm(
        "CORRUPT",
        member=ID,
        node=sample.bad,
        who=sample.bad,
        effect="it has lost its data",
        fix=run("replace-node", name=sample.bad),
    )
    yield "alarms", alarms.alarms_table(Alarms(sample.cluster, (alarm,), known=True)), [sample.bad]

    views = (MemberView(sample.bad, live=False, cut=frozenset(sample.good)), *map(MemberView, sample.good))
    answer = GateAnswer(Act.STOP, (sample.bad,), views, Verdict())
    yield "safety check", may.verdict_table(answer), sample.nodes


def _checks(sample):
    findings = [CheckResult(node, "peer ports", Grade.FAIL, sample.error) for node in sample.nodes]
    yield "check, list", reports.findings_table(findings), sample.nodes
    yield "check, grid", reports.findings_grid(findings), ["peer ports"]


def _certificates(sample):
    leaf = read_leaf(generation().credential("n1", Kind.SERVER).certificate_pem)
    ca = replace(leaf, subject=f"{sample.cluster} etcd peer CA 5a6b7c8d")
    rows = [Row("-", "peer CA", "laptop", ca, left=10 * YEAR, faults=(), signs=True)]
    for node, host in sample.hosts.items():
        flaws = (
            (Finding(Validity.WRONG_NAMES, f"it lacks {host}", run("deploy")),) if node == sample.bad else ()
        )
        rows += [Row(node, "peer CA", "disk", ca, left=10 * YEAR, faults=(), signs=True)]
        rows += [
            Row(node, "server", place, leaf, left=YEAR, faults=flaws)
            for place in ("laptop", "disk", "wire:2379")
        ]
    yield (
        "certs",
        certificates.CertificatesView(CertReport(sample.cluster, NOW, tuple(rows))),
        [ca.subject, *sample.nodes],
    )
    yield "certs, not deployed", certificates.CertificatesView(CertReport(sample.cluster, NOW, ())), []


def _listings(sample):
    kept = Decision(sample.backup, ("hourly", "daily", "weekly", "monthly"))
    expired = Decision(manifest(NOW - YEAR, cluster=sample.cluster), ())
    place = StoreListing(sample.store, Listing((kept.manifest, expired.manifest)), (kept, expired))
    return Listings(sample.cluster, NOW + timedelta(minutes=45), YEAR, (place,))


def _backups(sample):
    backup = sample.backup
    timer = Schedule(sample.nodes)
    on_host = {sample.good[0]: OnNode(sample.good[0], backups=(replace(backup, drills=()),))}
    timers = TimerBackups(sample.cluster, on_host, unread={sample.bad: sample.error})
    yield "backup.list", AllBackups(sample.spec, _listings(sample), timers), [backup.name]

    found = [Finding("backup-late", "there is no drilled backup", run("backup"), layer=Layer.WARNING)]
    yield (
        "maintain",
        report_text(Report(sample.cluster, dry_run=False, findings=found), Commands()),
        ["backup"],
    )

    verified = Verification((VerifyResult(backup, sample.store),))
    yield "backup.verify", backup_results.verified_table(verified), [backup.name, sample.store]

    on_nodes = {
        node: OnNode(
            node,
            schedule=timer,
            timer_is_on=True,
            next_run_at=NOW,
            result="success",
            last_line=f"saved {backup.name}",
            last_line_at=NOW,
            backups=(backup,),
        )
        for node in sample.nodes
    }
    yield (
        "schedule",
        schedule.schedule_table(ScheduleReport(sample.cluster, on_nodes, unreachable={}, at=NOW, cron="")),
        sample.nodes,
    )


def _journal(sample):
    at = NOW.isoformat()
    entry = {"event": "failed", "at": at, "host": sample.bad, "step": "restart etcd", "error": sample.error}
    run = audit.Run(
        "20261220T101500-1f2e3d", at, sample.user, task_with_mode="rotate-certs --ca", entries=(entry,)
    )
    yield "audit", audit.runs_table([run]), [run.id, sample.user]
    yield "audit --run", audit.run_table(run), [sample.bad]


def _data(sample):
    name = f"/service/{sample.cluster}/members/{sample.bad}"
    key = Share(name.encode(), keys=123_456, live=SIZE, history=SIZE, writes=1_234_567, last=REVISION)
    report = Usage(
        size=2 * SIZE,
        live=SIZE,
        history=SIZE,
        free=0,
        revision=REVISION,
        tree=tree(b"", [key], depth=2),
        largest=(key,),
        rewritten=(key,),
    )
    yield "usage", usage.UsageView(sample.cluster, report, live=False), name.split("/")

    hashes = dict.fromkeys(sample.good, f"hash abcdef01 at revision {REVISION}")
    compared = Comparison(
        sample.cluster,
        voter_count=3,
        leader=None,
        groups=(tuple(sample.good),),
        revision=REVISION,
        evidence=hashes,
        skipped={sample.bad: sample.error},
    )
    yield "compare", comparison.table(compared), sample.nodes

    moments = tuple(
        Moment(at=0, node=node, what=f"lost its connection to {sample.bad}") for node in sample.good
    )
    yield (
        "diagnose",
        diagnosis.DiagnosisView(
            Findings(
                Evidence(sample.spec, members=(), since=0, now=86400),
                timeline=moments,
                causes=(),
                gaps=(),
                down=(),
            )
        ),
        sample.nodes,
    )


def _changes(sample):
    installed = replace(installation(), program="/usr/local/bin/etcd", config_file="/etc/etcd/etcd.conf.yml")
    cluster = FoundCluster(sample.spec, dict.fromkeys(sample.nodes, installed), notes=(), text="")
    yield "adopt", adoption.survey_table(cluster, written=True), sample.nodes

    pod = Located(FoundEtcd(StaticPod(KUBEADM_MANIFEST), {"data-dir": "/var/lib/etcd"}), endpoint=None)
    pods = {node.host: pod for node in sample.spec.nodes}
    yield (
        "attach",
        attached.table(AttachResult(replace(sample.spec, cluster_id=1), pods, ClusterState({}), notes=())),
        sample.nodes,
    )

    stage = Stage("Restart all members", tuple(map(RestartEtcd, sample.nodes)))
    yield "plan", plans.PlanView(Plan(f"restart {sample.cluster}", (stage,)), diffs=False), sample.nodes
