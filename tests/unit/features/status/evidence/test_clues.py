"""The evidence on a member that does not serve, and the causes that it shows.

A *clue* is one labelled line of evidence, such as an option in which a member's unit differs from those of the working
members. An *excerpt* is what systemd and etcd have logged. `entry` and `zap` make lines of the journal.
"""

from dataclasses import replace

import pytest

from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.features.status.evidence import gather
from etcdctl_remote.features.status.evidence.causes import cause_in
from etcdctl_remote.features.status.evidence.clues import clues
from etcdctl_remote.features.status.evidence.excerpt import Excerpt, excerpt
from etcdctl_remote.features.status.evidence.gather import NamedPath
from etcdctl_remote.features.status.evidence.unit_options import UnitOption
from etcdctl_remote.observed.diagnosis.log_patterns import Topic
from etcdctl_remote.observed.diagnosis.log_reader import Failure, find_failure
from etcdctl_remote.observed.host.unit_state import UnitState
from etcdctl_remote.observed.state import Data, HostState
from etcdctl_remote.values.finding import Finding
from tests.shells import runs
from tests.simulation.fake_hosts import LocalHost
from tests.unit.features.status.evidence.members import CONFIG, DROP_IN, member
from tests.unit.observed.failed_starts import entry, zap

READ_ONLY = Excerpt(etcd=("open /var/lib/etcd/.touch: read-only file system",))
# The path in that error. `entry` is the nearest part of it that exists.
TOUCH = NamedPath("/var/lib/etcd/.touch", entry="/var/lib/etcd", owner="etcd:etcd", mode="700")


def texts(all_clues, label):
    return [clue.text for clue in all_clues if clue.label == label]


def test_an_option_differs_only_where_the_working_members_agree():
    working = [
        member("n1", "User=etcd", "Nice=1", "UMask=077"),
        member("n2", "User=etcd", "Nice=2", "UMask=077"),
    ]
    # The working members disagree on Nice. Of n3's two lines for User, the later one is in force.
    all_clues = clues(member("n3", "User=etcd", "User=other", "Nice=3", "Description=n3"), working)
    assert texts(all_clues, "differs") == [
        f"User=other   ({DROP_IN}:2; etcd on n1, n2)",
        "no UMask=077   (set on n1, n2)",
    ]


def test_without_a_working_member_the_options_that_confine_etcd_are_shown():
    all_clues = clues(member("n3", "Restart=always", "PrivateNetwork=yes"), [])
    assert texts(all_clues, "unit sets") == [f"PrivateNetwork=yes   ({DROP_IN}:2)"]


def test_the_sandbox_is_blamed_for_a_read_only_directory_unless_its_disk_is_mounted_so():
    strict = member("n3", "ProtectSystem=strict", log=READ_ONLY, paths=(TOUCH,))
    assert str(cause_in(strict).fix).startswith(f"add ReadWritePaths=/var/lib/etcd to {DROP_IN}")
    assert cause_in(replace(strict, paths=(replace(TOUCH, read_only_mount="/var"),))) is None
    # Unlike `strict`, `full` leaves /var writable.
    assert cause_in(member("n3", "ProtectSystem=full", log=READ_ONLY, paths=(TOUCH,))) is None


def test_without_a_fatal_line_the_most_frequent_errors_are_shown():
    journal = [zap("warn", "rare"), *(zap("warn", f"dropped message {number}") for number in (1, 2, 3))]
    assert excerpt(journal, HostState("n3")).etcd == ('"warn: dropped message 3" (3 times)', "warn: rare")


def test_an_unknown_fatal_line_is_shown_after_the_first_error_of_its_start():
    journal = [
        zap("warn", "a remark"),
        zap("warn", "server error", error="the cause"),
        zap("warn", "stopped", error="an effect"),
        zap("fatal", "listener failed", error="server is stopping"),
    ]
    assert excerpt(journal, HostState("n3")).etcd == (
        "warn: server error: the cause",
        "fatal: listener failed: server is stopping",
    )


def test_a_plain_last_line_is_shown_although_no_rule_knows_it():
    journal = [
        entry("the moon is full"),
        entry("etcd.service: Failed with result 'exit-code'.", systemd=True),
    ]
    assert excerpt(journal, HostState("n3")) == Excerpt(
        systemd=("Failed with result 'exit-code'.",), etcd=("the moon is full",)
    )


@pytest.mark.parametrize(
    "first_line", ["fatal error: failed to reserve page summary memory", "SIGSYS: bad system call"]
)
def test_of_a_crash_the_first_line_is_shown_and_no_register(first_line):
    trace = ("PC=0x40720e m=0 sigcode=1", "goroutine 1 [running]:", "runtime.main()", "gs     0x0")
    failed = entry("etcd.service: Failed with result 'exit-code'.", systemd=True)
    assert excerpt([*map(entry, (first_line, *trace)), failed], HostState("n3")).etcd == (first_line,)
    # The journal's last lines may begin in the middle of a long trace.
    assert excerpt([*map(entry, trace[1:]), failed], HostState("n3")).etcd == ()


KILLED_STOP = (
    "Stopping etcd.service - etcd...",
    "etcd.service: State 'stop-sigterm' timed out. Killing.",
    "etcd.service: Main process exited, code=killed, status=9/KILL",
    "etcd.service: Failed with result 'timeout'.",
    "Stopped etcd.service - etcd.",
)


def test_a_failed_dependency_is_shown_and_not_the_kill_that_ended_the_stop_before():
    declined = "Dependency failed for etcd.service - etcd."
    journal = [zap("info", "serving"), *(entry(text, systemd=True) for text in (*KILLED_STOP, declined))]
    failure = find_failure("n3", journal)
    assert (failure.means, failure.lines) == ("systemd cannot run etcd", (declined,))
    host = HostState("n3", data=Data.MEMBER, failure=failure)
    assert excerpt(journal, host) == Excerpt(systemd=(declined,), could_not_run=True)


def test_a_kill_that_ends_a_stop_is_no_failed_start():
    journal = [zap("info", "serving"), *(entry(text, systemd=True) for text in KILLED_STOP)]
    assert find_failure("n3", journal) is None
    assert excerpt(journal, HostState("n3")) == Excerpt()


def test_a_failed_start_is_no_evidence_once_the_next_has_got_further():
    failed = [
        entry(f"etcd.service: {text}", start="a", systemd=True)
        for text in ("Main process exited, code=exited, status=217/USER", "Scheduled restart job")
    ]
    journal = [*failed, entry("Starting etcd.service...", start="b", systemd=True)]
    host = HostState("n3", data=Data.MEMBER, failure=find_failure("n3", journal))
    assert excerpt(journal, host).could_not_run
    assert excerpt(journal, replace(host, unit=UnitState("activating", pid=7, age=20))) == Excerpt()


def test_a_file_counts_as_changed_only_after_a_known_start_that_served():
    """The time of that start comes from the argument `ready`, or from the section `@@ready` of the script's answer."""
    answer = "@@changed\n100 /etc/old\n300 /etc/new\n"  # the time of the change, and the file
    assert gather.parse(member("n3"), answer, ready=200).changed == ("/etc/new",)
    assert gather.parse(member("n3"), f"@@ready\n50.5\n{answer}").changed == ("/etc/old", "/etc/new")
    assert gather.parse(member("n3"), answer).changed == ()


@runs("status/evidence")
def test_only_the_values_of_listed_options_leave_the_host(tmp_path):
    unit = tmp_path / "etcd.service"
    unit.write_text(
        "[Service]\n User = etcd\nExecStart=/bin/etcd \\\n User=root:hunter2\nConditionEnvironment=PW=hunter2\n"
        'Environment="A_PW=hunter2" B=hunter2\n'
        "SetCredential=x:hunter2\n#Nice=3\n"
    )
    # This systemctl only names the unit's file.
    (tmp_path / "systemctl").write_text(f'#!/bin/sh\ncase "$*" in *FragmentPath*) echo {unit} ;; esac\n')
    (tmp_path / "systemctl").chmod(0o755)
    host = LocalHost("n1", f"{tmp_path}:/usr/bin:/bin")
    evidence = gather.read_working(host, HostState("n1", installed=CONFIG), setup=None)
    assert list(map(str, evidence.options)) == [
        "User=etcd",
        "ExecStart=…",
        "ConditionEnvironment=…",
        "Environment=A_PW=…",
        "SetCredential=…",
    ]
    assert "hunter2" not in host.run(host.asked[0]).text


def test_a_rejected_variable_is_corrected_in_its_drop_in():
    tuned = member("n3", "Environment=ETCD_HEARTBEAT_INTERVAL=…")
    line = 'invalid value "500ms" for ETCD_HEARTBEAT_INTERVAL: parse error'
    failure = Failure((line,), "it is wrong", kind=Topic.SETTINGS, ended=True)
    cause = cause_in(replace(tuned, observed=replace(tuned.observed, failure=failure)))
    assert str(cause.fix) == f"correct or remove ETCD_HEARTBEAT_INTERVAL in {DROP_IN}:1, then run `deploy`"


def test_a_failed_dependency_is_not_blamed_on_our_own_unit_beside_a_drop_in():
    log = Excerpt(systemd=("Dependency failed for etcd.service",), could_not_run=True)
    waiting = member("n3", "Requires=disk.service", log=log)
    ours = UnitOption("RequiresMountsFor", "/var/lib/etcd", Layout.UNIT, 7)
    cause = cause_in(replace(waiting, options=(ours, *waiting.options)))
    assert str(cause.fix) == f"correct Requires in {DROP_IN}:1, then run `deploy`"


def test_a_program_that_may_not_be_executed_is_not_blamed_on_its_line_in_the_unit():
    denied = (
        "Failed to execute /bin/etcd: Permission denied",
        "Main process exited, code=exited, status=203/EXEC",
    )
    program = NamedPath("/bin/etcd", "/bin/etcd", "root:root", "700")
    failing = member("n3", "ExecStart=…", log=Excerpt(systemd=denied, could_not_run=True), paths=(program,))
    assert str(cause_in(failing).fix) == "let etcd's user execute /bin/etcd, then run `deploy`"
    # In a crash loop, the log may be read before the attempt has named its path.
    assert str(cause_in(replace(failing, paths=())).fix).startswith("let etcd's user execute the program")


@pytest.mark.parametrize(
    ("owner", "first_words"), [("etcd:etcd", "correct User in"), ("root:root", "give that user")]
)
def test_the_units_user_is_doubted_if_a_closed_folder_belongs_to_a_third_account(owner, first_words):
    folder = NamedPath("/data", "/data", owner, "700", is_closed=True)
    log = Excerpt(etcd=("open /data: permission denied",))
    assert str(cause_in(member("n3", "User=nobody", log=log, paths=(folder,))).fix).startswith(first_words)


@pytest.mark.parametrize(
    "facts",
    [
        {"overrides": (Finding("needs-repair", "a drop-in sets force-new-cluster"),)},
        {"data": Data.MEMBER, "failure": Failure((), ended=True, kind=Topic.DATA)},
    ],
    ids=["forced-start", "damaged"],
)
def test_a_member_that_must_not_start_is_not_helped_to_start(facts):
    """In a split, `status` has no other finding on that member which could hide this one."""
    strict = member("n3", "ProtectSystem=strict", log=READ_ONLY, paths=(TOUCH,))
    assert cause_in(replace(strict, observed=replace(strict.observed, **facts))) is None
