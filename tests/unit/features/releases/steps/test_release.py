"""The steps of an upgrade that stop no member: the v2 check and the downgrade, on fake hosts or locally."""

from pathlib import Path
from threading import Timer

import pytest

from etcdctl_remote.errors import Refused
from etcdctl_remote.features.releases.steps.release import (
    AwaitSnapshot,
    CancelDowngrade,
    CheckV2Store,
    EnableDowngrade,
)
from etcdctl_remote.plan.steps.snapshot import main_error_line
from tests.shells import runs
from tests.simulation.fake_hosts import CannedHost, LocalHost, command_result
from tests.unit.plan.steps.stub_hosts import ignore_progress

pytestmark = runs()


def test_v2_data_is_refused() -> None:
    step = CheckV2Store("n1", "etcd", "/opt/etcd/v3.5.33/etcdutl", "/var/lib/etcd", "/wal/wal")
    host = CannedHost(
        "n1",
        {"check for v2": command_result(stderr="Error: detected custom v2 content in WAL records\n", exit=1)},
    )
    with pytest.raises(
        Refused, match=r"n1: etcd 3\.6 would not start .*: detected custom v2 content in WAL records"
    ):
        step.run(host, ignore_progress)  # type: ignore[arg-type]
    assert host.asked[0].args[-1] == "--wal-dir=/wal/wal"


def test_a_program_without_the_v2_check_is_not_taken_for_v2_data():
    # This etcdutl does not know the check. The step must not fail.
    step = CheckV2Store("n1", "etcd", "/opt/etcd/v3.5.33/etcdutl", "/var/lib/etcd")
    host = CannedHost(
        "n1", {"check for v2": command_result(stderr="Error: unknown flag: --data-dir\n", exit=1)}
    )
    step.run(host, ignore_progress)
    assert [command.args[2:4] for command in host.asked] == [("check", "v2store")]


def fake_etcdctl(folder: Path, status: str) -> tuple[str, ...]:
    """Create a fake etcdctl that logs its arguments, and answers `endpoint status` with `status`. Return its command."""
    program = folder / "etcdctl"
    program.write_text(
        f"#!/bin/sh\necho \"$*\" >>{folder}/asked\ncase $* in *status*) echo '{status}' ;; esac\n"
    )
    program.chmod(0o755)
    return (str(program), "--endpoints=x")


DOWNGRADING = '[{"Status":{"downgradeInfo":{"enabled":true,"targetVersion":"3.6.0"}}}]'


def logged_calls(folder: Path) -> list[str]:
    return [line.removeprefix("--endpoints=x ") for line in (folder / "asked").read_text().splitlines()]


@pytest.mark.parametrize(
    ("status", "calls"),
    [
        (DOWNGRADING, ["endpoint status -w json"]),
        ('[{"Status":{}}]', ["endpoint status -w json", "downgrade validate 3.6", "downgrade enable 3.6"]),
    ],
)
@runs("releases/enable_downgrade")
def test_a_downgrade_is_enabled_once(tmp_path: Path, status: str, calls: list[str]) -> None:
    EnableDowngrade("n1", "3.6", fake_etcdctl(tmp_path, status)).run(LocalHost("n1"), ignore_progress)  # type: ignore[arg-type]
    assert logged_calls(tmp_path) == calls


@pytest.mark.parametrize(("status", "count"), [(DOWNGRADING, 2), ('[{"Status":{}}]', 1)])
@runs("releases/cancel_downgrade")
def test_a_downgrade_is_cancelled_if_there_is_one(tmp_path: Path, status: str, count: int) -> None:
    CancelDowngrade("n1", fake_etcdctl(tmp_path, status)).run(LocalHost("n1"), ignore_progress)  # type: ignore[arg-type]
    assert len(logged_calls(tmp_path)) == count  # the status, and perhaps the cancellation


@runs("releases/await_snapshot")
def test_a_snapshot_beyond_an_index_is_awaited(tmp_path: Path) -> None:
    place = tmp_path / "member" / "snap"
    place.mkdir(parents=True)
    # A name is TERM-INDEX.snap, in hexadecimal.
    (place / "0000000000000009-00000000000000fe.snap").touch()
    next_snapshot = place / "0000000000000009-00000000000000ff.snap"
    later = Timer(0.3, next_snapshot.touch)
    later.start()
    AwaitSnapshot("n1", str(tmp_path), beyond=0xFE).run(LocalHost("n1"), ignore_progress)  # type: ignore[arg-type]
    assert next_snapshot.exists()


def test_most_relevant_line_of_etcd_output_is_picked() -> None:
    assert (
        main_error_line('{"level":"info"}\n{"level":"warn","error":"unknown cipher"}\n') == "unknown cipher"
    )
    no_route = '{"level":"info","msg":"failed to detect default host","error":"could not find default route"}'
    assert main_error_line(f'{no_route}\n{{"level":"fatal","error":"unknown cipher"}}\n') == "unknown cipher"
    assert main_error_line("bad value\nUsage:\n") == "bad value"
    assert main_error_line("") == "no message"


def test_a_connection_that_etcd_closes_as_it_exits_is_not_the_cause():
    closed = '{"level":"warn","error":"read tcp 127.0.0.1:1->127.0.0.1:2: use of closed network connection"}'
    fatal = '{"level":"fatal","msg":"listener failed","error":"a cipher is missing"}'
    assert main_error_line(f"{closed}\n{fatal}") == "a cipher is missing"
