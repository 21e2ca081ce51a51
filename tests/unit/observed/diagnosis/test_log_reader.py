"""Failed starts: the lines of real journals, our explanation, and the advice.

`entry` makes one line of the journal, and `zap` one with etcd's JSON log (level, message, error). `start` is the ID of
the unit's start to which a line belongs, "a" by default. Each case in `ETCD` and `SYSTEMD` has a name, the logged lines,
words of our explanation (`means`), and words of our advice (`fix`).
"""

import json
import re
from collections.abc import Sequence

import pytest

from etcdctl_remote.errors import Failed, TimedOut
from etcdctl_remote.observed.diagnosis.examine import read_failure
from etcdctl_remote.observed.diagnosis.journal_lines import format_line, parse
from etcdctl_remote.observed.diagnosis.log_patterns import KNOWN_CAUSES
from etcdctl_remote.observed.diagnosis.log_reader import complaints, find_failure
from etcdctl_remote.observed.host.unit_state import UnitState
from etcdctl_remote.observed.member.member_state import Endpoint
from etcdctl_remote.observed.state import ClusterState, HostState
from etcdctl_remote.plan.explain import explain
from tests.shells import runs
from tests.simulation.fake_hosts import LocalHost, cluster_spec
from tests.unit.observed.failed_starts import ETCD, NOISE, SYSTEMD, entry, zap

FAILED = entry("etcd.service: Failed with result 'exit-code'.", systemd=True)


def explain_node(node, journal):
    """Return the symptom and the fix. Both are empty if the journal shows no failure."""
    failure = find_failure(node, journal)
    return (failure.finding.description, str(failure.fix)) if failure else ("", "")


def explain_lines(*lines: str) -> tuple[str, str]:
    """Explain a start of which these are the last lines, after the usual noise."""
    started = entry("Starting etcd.service - etcd member n1 of cluster demo...", systemd=True)
    return explain_node("n1", [started, entry(json.dumps(NOISE)), *lines])


def named_cases(cases):
    return [pytest.param(lines, means, fix, id=name) for name, lines, means, fix in cases]


@pytest.mark.parametrize(("lines", "means", "fix"), named_cases(ETCD))
def test_known_etcd_errors_are_explained_with_a_fix(lines: Sequence[str], means: str, fix: str) -> None:
    why, advice = explain_lines(*lines)
    assert means in why.splitlines()[0]
    assert len(why.splitlines()) > 1  # the log's own lines follow
    assert fix in advice
    assert bool(advice) == bool(fix)
    assert "{" not in advice.replace("service: {", "")  # no placeholder is left


@pytest.mark.parametrize(("lines", "means", "fix"), named_cases(SYSTEMD))
def test_known_systemd_errors_are_explained_with_a_fix(lines: Sequence[str], means: str, fix: str) -> None:
    why, advice = explain_lines(*(entry(line, systemd=True) for line in lines))
    assert means in why.splitlines()[0]
    assert fix in advice
    assert bool(advice) == bool(fix)


def test_an_oom_kill_is_explained_by_memory_max_or_the_hosts_memory() -> None:
    """systemd logs the same line whether the host's memory or MemoryMax ran out. `limits.py` advises on a limit."""
    line = "etcd.service: A process of this unit has been killed by the OOM killer."
    why, advice = explain_lines(entry(line, systemd=True))
    assert "its own MemoryMax" in why
    assert "give n1 more memory" in advice


# A message of etcd, and the file that our explanation must name.
DAMAGED_FILES = {
    "failed to recover v3 backend from snapshot": "member/snap/db",
    "recovering backend from snapshot error: failed to find database snapshot file": "member/snap/db",
    "cannot unmarshal event: proto: KeyValue: illegal tag 0": "member/snap/db",
    "failed to unmarshal mvccpb.KeyValue": "member/snap/db",
    "store.keyindex: put with unexpected smaller revision [{5 0} / {7 0}]": "member/snap/db",
    "'put' with an unexpected smaller revision": "member/snap/db",
    "range failed to find revision pair": "member/snap/db",
    "failed to find a bucket": "member/snap/db",
    "walpb: crc mismatch": "member/wal/",
    "failed to open WAL: wal: file not found": ".snap file",
}


@pytest.mark.parametrize(("message", "file"), DAMAGED_FILES.items())
def test_damage_is_explained_with_its_file(message, file):
    assert file in find_failure("n1", [entry(f"panic: {message}"), FAILED]).means


def test_every_cause_has_a_case() -> None:
    entries = [line for _, lines, *_ in ETCD for line in lines]
    entries += [entry(text) for _, texts, *_ in SYSTEMD for text in texts]
    entries += [entry(message) for message in DAMAGED_FILES]
    lines = [line for text in entries if (line := parse(text))]
    unused = [
        cause.pattern
        for cause in KNOWN_CAUSES
        if not any(re.search(cause.pattern, line.summary) for line in lines)
    ]
    # Nine causes have no case: they are known from etcd's and systemd's sources, but were never provoked.
    assert len(unused) <= 9, unused


def test_errors_of_older_starts_are_ignored() -> None:
    old = entry("flag provided but not defined: -old", start="a")
    between = entry("hello", start="b")
    last = entry("hello again", start="c")
    assert explain_node("n1", [old, between, last]) == ("", "")


def test_start_without_output_yet_is_explained_by_the_previous_start() -> None:
    """systemd restarts etcd after five seconds, and the newest start may not have logged anything yet."""
    failed = [
        entry("flag provided but not defined: -x", start="a"),
        entry(
            "etcd.service: Main process exited, code=exited, status=2/INVALIDARGUMENT",
            start="a",
            systemd=True,
        ),
        entry("etcd.service: Failed with result 'exit-code'.", start="a", systemd=True),
    ]
    begun = entry("Starting etcd.service - etcd member n1 of cluster demo...", start="b", systemd=True)
    auto_restart = entry(
        "etcd.service: Scheduled restart job, restart counter is at 1.", start="a", systemd=True
    )
    symptom, _ = explain_node("n1", [*failed, auto_restart, begun])
    assert "--x" in symptom  # the rejected flag, with two dashes
    assert explain_node("n1", [*failed, begun]) == ("", ""), "a person has started it, and may have mended it"


def test_a_running_member_has_no_complaints_from_its_earlier_starts() -> None:
    auto_restart = entry("etcd.service: Scheduled restart job, restart counter is at 1.", systemd=True)
    journal = [
        zap("fatal", "a wrong setting"),
        FAILED,
        auto_restart,
        entry("Starting etcd...", start="b", systemd=True),
    ]
    assert complaints(journal, now=0, runs=True) == ()
    assert [each.text for each in complaints(journal, now=0, runs=False)] == ["fatal: a wrong setting"]


@pytest.mark.parametrize(("user", "count"), [("etcdctl-remote-probe", 0), ("app", 1)])
def test_a_failed_login_is_a_complaint_unless_it_was_our_test(user, count):
    line = {"level": "warn", "msg": "invalid authentication was requested", "user": user}
    assert len(complaints([entry(json.dumps(line))], now=0, runs=True)) == count


def test_a_start_that_systemd_declines_is_not_explained_by_the_one_before() -> None:
    skipped = "etcd.service was skipped because of an unmet condition check (ConditionPathExists=/gone)."
    failure = find_failure(
        "n1", [entry("flag provided but not defined: -x"), FAILED, entry(skipped, systemd=True)]
    )
    assert (failure.means, failure.lines) == ("systemd cannot run etcd", (skipped,))


def test_lines_without_an_invocation_id_are_used_too() -> None:
    message, fix = explain_node(
        "n1",
        [
            json.dumps({"MESSAGE": "odd.conf:2: Special user nobody configured, this is not safe!"}),
            entry("Starting etcd.service...", start="a", systemd=True),
            json.dumps({"MESSAGE": "flag provided but not defined: -enable-v2"}),
            entry("etcd.service: Failed with result 'exit-code'.", start="a", systemd=True),
        ],
    )
    assert "--enable-v2" in message
    assert "remove `enable-v2` from `settings`" in fix


def test_messages_of_a_clean_stop_are_not_taken_for_a_cause() -> None:
    stopped = [
        zap(
            "warn",
            "leadership transfer failed",
            "etcdserver: request timed out, leader transfer took too long",
        ),
        entry("etcd.service: Deactivated successfully.", start="a", systemd=True),
    ]
    begun = entry("Starting etcd.service - etcd member n1 of cluster demo...", start="b", systemd=True)
    assert explain_node("n1", [*stopped, begun]) == ("", "")
    assert explain_node("n1", []) == ("", "")


def test_an_unknown_failure_shows_the_gravest_lines() -> None:
    why, fix = explain_lines(
        zap("info", "everything fine"),
        zap("fatal", "discovery failed", "the moon is in the wrong house"),
        zap(
            "error",
            "setting up serving from embedded etcd failed.",
            "accept tcp: use of closed network connection",
        ),
    )
    assert why.splitlines()[0] == "the cause is not known. Its log says:"
    assert "the moon is in the wrong house" in why
    assert "closed network connection" not in why
    assert fix == ""


def test_lines_that_are_no_entries_are_left_out() -> None:
    assert parse("-- No entries --") is None
    assert [parse(odd) for odd in ("[]", "7", '{"MESSAGE": 7}', '{"MESSAGE": [999]}')] == [None] * 4
    assert parse("{}") is None
    assert parse("{broken") is None

    # journalctl writes a message that is not UTF-8 as a list of bytes.
    binary = parse(json.dumps({"MESSAGE": [104, 105, 255]}))
    assert binary is not None
    assert binary.text == "hi\ufffd"

    half = parse(entry('{"level":"fatal","msg":"cut'))
    assert half is not None
    assert half.fields == {}


def test_the_error_names_each_node_with_cause_and_fix() -> None:
    taken = zap("fatal", "discovery failed", "listen tcp 10.0.0.1:2380: bind: address already in use")
    state = ClusterState(
        {
            "n1": HostState(
                "n1", unit=UnitState(active="failed"), failure=find_failure("n1", [taken, FAILED])
            ),
            "n2": HostState("n2"),
            "n3": HostState(
                "n3",
                members=(),
                endpoint=Endpoint(
                    cluster_id=1,
                    member_id=3,
                    version="3.6.14",
                    leader=3,
                    raft_term=1,
                    raft_index=1,
                    raft_applied=1,
                    db_size=1,
                    db_in_use=1,
                    learner=False,
                    revision=1,
                ),
            ),
        },
        unreachable={"n4": "no route to host"},
    )

    problem = explain(cluster_spec(), state, "Start all members together: n1: etcd is failed")

    assert isinstance(problem, Failed)
    assert problem.message.startswith("Start all members together")
    assert "another process listens" in problem.hosts["n1"]
    assert "fatal: discovery failed: listen tcp" in problem.hosts["n1"]
    assert problem.hosts["n2"].startswith("etcd is inactive")
    assert "no route to host" in problem.hosts["n4"]
    assert "n3" not in problem.hosts
    assert "ss -ltnp" in problem.hint


def test_a_deadline_is_a_timeout() -> None:
    problem = explain(cluster_spec(), ClusterState({"n1": HostState("n1")}), "n1: etcd does not respond yet")
    assert isinstance(problem, TimedOut)
    assert problem.hint.startswith("fix the error in etcd's log (`logs` shows")


def test_a_warning_beside_an_unknown_fatal_line_is_not_taken_for_the_cause():
    warning = zap("warn", "failed to apply request", "auth: permission denied")
    failure = find_failure("n1", [warning, zap("fatal", "something new"), FAILED])
    assert (failure.means, failure.lines, failure.ended) == ("", ("fatal: something new",), True)


def test_a_folder_is_blamed_and_not_the_file_with_which_etcd_tests_it():
    fatal = zap("fatal", "discovery failed", "open /data/.touch: permission denied")
    assert find_failure("n1", [fatal, FAILED]).means == "the user etcd may not read or write /data"


def test_old_warnings_of_a_running_member_explain_nothing():
    warning = json.loads(zap("warn", "prober", "x509: certificate signed by unknown authority"))
    journal = [json.dumps({**warning, "__REALTIME_TIMESTAMP": "1000000000"})]  # logged at second 1000
    assert "same CA" in find_failure("n1", journal, running_at=1010.0).means
    assert find_failure("n1", journal, running_at=2000.0) is None


def test_a_read_only_file_system_is_blamed_on_neither_the_disk_nor_the_data():
    for error in (
        "open /var/lib/etcd/.touch: read-only file system",
        "failed to open WAL: read-only file system",
    ):
        failure = find_failure("n1", [zap("fatal", "discovery failed", error)])
        assert (failure.means, failure.lines) == ("", (f"fatal: discovery failed: {error}",))


def test_a_command_in_the_log_does_not_look_like_advice():
    assert "`" not in find_failure("n1", [zap("fatal", "run `destroy --confirm demo`")]).finding.sentence


@runs("observe/complaints")
def test_the_host_sends_no_info_lines_and_no_stack(tmp_path):
    stack = [
        "main.main()",
        "\t/go/src/main.go:31 +0x28",
        "go.etcd.io/bbolt.(*DB).page(0x1)",
        "created by x.y",
    ]
    kept = [entry("panic: assertion failed: Page expected to be: 3"), FAILED]
    wal_dirs = [zap("info", "starting an etcd server", **{"wal-dir": path}) for path in ("", "/wal")]
    lines = [*wal_dirs, kept[0], *map(entry, stack), kept[1]]

    # journalctl and etcd write JSON without spaces. `replace` removes those in etcd's JSON, which is quoted in MESSAGE.
    compact = [
        json.dumps(json.loads(line), separators=(",", ":")).replace('\\": \\"', '\\":\\"') for line in lines
    ]
    (tmp_path / "journal").write_text("\n".join(compact) + "\n")
    (tmp_path / "journalctl").write_text(f"#!/bin/sh\ncat {tmp_path}/journal\n")
    (tmp_path / "journalctl").chmod(0o755)
    host = LocalHost("n1", f"{tmp_path}:/usr/bin:/bin")

    assert read_failure(HostState("n1"), host).means.startswith("its data directory is damaged: the database")
    (command,) = host.asked
    assert (command.writes, command.args, command.timeout) == (False, ("400",), 20)  # 400 lines
    assert host.run(command).text.splitlines() == [compact[1], compact[2], compact[-1]]  # `/wal`, and `kept`


@pytest.mark.parametrize(
    "error", ["permission denied", "fileutil: file already locked", "too many open files"]
)
def test_a_log_that_cannot_be_opened_is_not_called_damaged(error):
    failure = find_failure("n1", [zap("fatal", "failed to open WAL", error), FAILED])
    assert failure.means
    assert "damaged" not in failure.means


def test_only_the_address_of_a_grpc_struct_is_shown():
    logged = 'failed to connect to {Addr: "10.0.0.1:2379", Attributes: {"<%!p(x)>": "y" }, }. Err: refused'
    assert format_line(parse(entry(logged))) == 'failed to connect to "10.0.0.1:2379". Err: refused'
