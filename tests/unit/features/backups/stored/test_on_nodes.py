"""What nodes report about their backups is untrusted data. One node's garbage does not hide the others' backups.

A script on each node prints the backup timer's script and state, its last log line (`said`), and each backup's manifest.
`parse` turns that into an `OnNode`.
"""

import json
import os
import re
import shutil
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path
from tempfile import mkdtemp

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from etcdctl_remote.desired.host import schedule
from etcdctl_remote.desired.host.schedule import Schedule
from etcdctl_remote.errors import Failed
from etcdctl_remote.features.backups.schedule import ScheduleReport, newest_backup_time, show
from etcdctl_remote.features.backups.stored.manifest import Manifest, name_of
from etcdctl_remote.features.backups.stored.on_nodes import OnNode, parse, read_node_schedule
from tests.shells import runs
from tests.simulation.fake_hosts import CannedHost, LocalHost, cluster_spec, command_result, fake_session

NOW = datetime(2026, 11, 21, 6, 0, 0, tzinfo=UTC)
SCHEDULE = Schedule(("n1", "n2", "n3"))
NOBODY = 65534  # the ID of the user nobody
SUM = "0" * 64
FILE = "demo-20261121T060000Z.db.json"


def manifest(at: datetime = NOW, **changed: object) -> str:
    """Return a manifest on one line, with these fields changed."""
    encoded = Manifest(
        name=name_of("demo", at),
        cluster="demo",
        cluster_id=1,
        node="n1",
        member_id=2,
        version="3.6.14",
        taken_at=at,
        size=9,
        sha256=SUM,
        stored_size=9,
        stored_sha256=SUM,
    ).encode()
    return json.dumps(json.loads(encoded) | changed)


def answer(*manifests: str, script: str = "", **sections: str) -> str:
    """Return a node's output, in which any section can be replaced. Each section follows a line `@@NAME`."""
    defaults = {
        # The first file of a schedule is the timer's script.
        "schedule": script or schedule.files(cluster_spec(), SCHEDULE, "n1")[0].data.decode(),
        "timer": "active\nenabled",
        "next": "1795219200",  # 2026-11-21 00:00 UTC, as is the log line's time
        "result": "success",
        "said": '{"MESSAGE": "it is the turn of n2", "__REALTIME_TIMESTAMP": "1795219200000000"}',
        "backups": "\n".join(f" {FILE} {backup}" for backup in manifests),
    }
    return "".join(f"\n@@{name}\n{text}\n" for name, text in (defaults | sections).items()) + "\n@@end\n"


def parse_answer(text: str) -> OnNode:
    return parse(cluster_spec(), "n1", text, NOW)


def test_node_response_gives_schedule_timer_state_and_sorted_backups() -> None:
    on_node = parse_answer(answer(manifest(), manifest(NOW - timedelta(hours=6))))
    assert on_node.schedule == SCHEDULE
    assert on_node.timer_is_on is True
    assert on_node.script_is_current is True
    assert on_node.failed is False
    assert on_node.invalid == 0
    assert on_node.next_run_at == on_node.last_line_at == datetime(2026, 11, 21, 0, 0, tzinfo=UTC)
    assert [backup.taken_at for backup in on_node.backups] == [NOW - timedelta(hours=6), NOW]


@pytest.mark.parametrize(
    "invalid",
    [
        manifest(NOW + timedelta(days=9000)),
        manifest(taken_at="2026-11-21T05:00:00"),
        manifest(taken_at="9999-12-31T23:59:59-14:00"),
        manifest(size="9"),
        manifest(size=-1),
        manifest(size=1e300),
        "[" * 60000,
        "9" * 5000,
        "{}",
    ],
)
def test_invalid_or_future_manifest_is_counted_and_skipped(invalid: str) -> None:
    """A manifest from the future would stay the newest, and would hide that backups have stopped."""
    on_node = parse_answer(answer(invalid, manifest()))
    assert ([backup.taken_at for backup in on_node.backups], on_node.invalid) == ([NOW], 1)
    assert on_node.skipped_manifests[0].startswith(
        (f"{FILE} is not a backup manifest: ", f"{FILE}: it is dated ")
    )


VALUE = st.sampled_from(
    ["9" * 400, "-1", "²", "n/a", "\x1b[2J", "[1]", "{}", "null", "[" * 9999, '{"MESSAGE": 1}']
)
SECTIONS = st.sampled_from(["schedule", "timer", "next", "result", "said", "backups"])


@settings(max_examples=100, derandomize=True, deadline=None)
@given(st.dictionaries(SECTIONS, VALUE | st.text(max_size=50)))
def test_garbage_response_is_sanitised_and_hides_no_backup(sections: dict[str, str]) -> None:
    on_node = parse_answer(answer(manifest(), **sections))
    assert not re.search("[\x00-\x1f\x7f-\x9f]", on_node.last_line + on_node.result)
    assert newest_backup_time({"n1": on_node, "n2": parse_answer(answer(manifest()))}) == NOW


def test_script_of_another_release_is_read_but_marked_outdated() -> None:
    script = schedule.files(cluster_spec(), SCHEDULE, "n1")[0].data.decode()
    on_node = parse_answer(answer(script=script.replace("set -eu", "set -u")))
    assert on_node.schedule == SCHEDULE
    assert on_node.script_is_current is False


def test_failing_node_does_not_hide_the_other_nodes() -> None:
    hosts = (
        CannedHost("n1", {"list its backups": command_result("\n@@schedule\n")}),
        CannedHost("n2", {"list its backups": Failed("n2: timed out")}),
        CannedHost("n3", {"list its backups": command_result(answer(manifest()))}),
    )
    report: ScheduleReport = show(fake_session(*hosts), Path("etcdctl-remote"))
    assert report.reports.keys() == {"n3"}
    assert report.unreachable == {"n1": "the response was incomplete", "n2": "timed out"}


# -- what is read, and as whom ---------------------------------------------------------------


@pytest.fixture
def place() -> Iterator[Path]:
    """Yield a folder that every user can reach."""
    path = Path(mkdtemp())
    path.chmod(0o755)
    yield path
    shutil.rmtree(path)


def read_folder(place: Path, folder: Path) -> OnNode:
    """Read a backup folder on this machine, which has no schedule."""
    # Both programs print nothing, and `folder` replaces the script's argument for the backup folder.
    for name in ("systemctl", "journalctl"):
        (place / name).write_text("#!/bin/sh\n")
        (place / name).chmod(0o755)
    host = LocalHost(
        "n1", path=f"{place}:{LocalHost.path}", rename=lambda arg: str(folder) if "backups" in arg else arg
    )
    return read_node_schedule(cluster_spec(), host)  # type: ignore[arg-type]


def test_only_regular_manifest_files_with_a_backup_are_read(place: Path) -> None:
    """A named pipe would block the read, and a manifest without its backup is useless."""
    folder = place / "backups"
    folder.mkdir()
    for name in ("a", "b", "c"):
        (folder / name).touch()
    # This manifest has lines that look like the end of the script's output.
    (folder / "a.json").write_text(manifest().replace(", ", ",\n@@end\n"))
    os.mkfifo(folder / "b.json")
    (folder / "c.json").mkdir()
    (folder / "d.json").write_text(manifest())  # there is no backup "d"

    on_node = read_folder(place, folder)
    assert (len(on_node.backups), on_node.invalid) == (0, 1)
    assert on_node.skipped_manifests[0].startswith("a.json is not a backup manifest")

    # Without those lines it is read, although it has line breaks.
    (folder / "a.json").write_text(manifest().replace(", ", ",\n"))
    assert len(read_folder(place, folder).backups) == 1
    assert read_folder(place, place / "none").backups == ()


@pytest.mark.skipif(os.geteuid() != 0 or not shutil.which("setpriv"), reason="needs root to become nobody")
@runs("backups/list", "backups/list.owner")
def test_symlinked_manifest_is_read_with_the_rights_of_the_folder_owner(place: Path) -> None:
    """Otherwise the folder's owner could make root read any file for them."""
    folder = place / "backups"
    secret = place / "secret"
    folder.mkdir()
    secret.write_text(manifest())
    (folder / "a").touch()
    (folder / "a.json").symlink_to(secret)
    os.chown(folder, NOBODY, NOBODY)
    assert len(read_folder(place, folder).backups) == 1
    # Now only root could read the link's target.
    secret.chmod(0o600)
    assert (read_folder(place, folder).backups, read_folder(place, folder).invalid) == ((), 1)
