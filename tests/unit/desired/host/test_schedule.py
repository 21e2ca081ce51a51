"""The backup schedule: its times, its files, and reading it back from those.

`schedule.files` returns the backup script, its systemd service and its timer. The script is the only record of the
schedule on a host, so `schedule.read` parses its variables, and returns None unless all are valid.
"""

from datetime import timedelta

import pytest

from etcdctl_remote.desired.host import schedule
from etcdctl_remote.desired.host.schedule import Schedule
from etcdctl_remote.errors import UsageError
from tests.unit.desired.inventories import parse_inventory

HOUR = timedelta(hours=1)


@pytest.mark.parametrize(
    ("every", "times"),
    [
        (HOUR / 4, "*-*-* *:00/15:00 UTC"),
        (HOUR, "*-*-* *:00:00 UTC"),
        (6 * HOUR, "*-*-* 00/6:00:00 UTC"),
        (24 * HOUR, "*-*-* 00:00:00 UTC"),
    ],
)
def test_interval_becomes_a_utc_calendar_expression(every: timedelta, times: str) -> None:
    assert schedule.calendar(every) == times


# An interval must be at least five minutes, and divide an hour or a day evenly.
@pytest.mark.parametrize("every", [timedelta(0), HOUR / 60, 5 * HOUR, 1.5 * HOUR, 48 * HOUR])
def test_unsupported_intervals_are_refused(every: timedelta) -> None:
    with pytest.raises(UsageError, match="--every"):
        schedule.calendar(every)


@pytest.mark.parametrize(
    ("text", "size"), [("500M", 500 << 20), ("10G", 10 << 30), ("1t", 1 << 40), ("1.5GiB", 1536 << 20)]
)
def test_sizes_are_read(text: str, size: int) -> None:
    assert schedule.parse_size_flag(text, "--max-size") == size


@pytest.mark.parametrize("text", ["", "10", "0G", "-1G", "10X", "G"])
def test_invalid_size_is_refused(text: str) -> None:
    with pytest.raises(UsageError, match="--max-size"):
        schedule.parse_size_flag(text, "--max-size")


def test_schedule_is_read_back_from_the_installed_script() -> None:
    plan = Schedule(("a.b", "n-1", "n_2"), every=2 * HOUR, keep=3, days=4, max_size=5 << 30)
    script, _, _ = schedule.files(parse_inventory(), plan, "n-1")
    assert schedule.read(script.data.decode()) == plan
    assert schedule.read("#!/bin/sh\necho somebody else's\n") is None


OLD_SCRIPT = """#!/bin/sh
cluster=demo
folder=/var/backups/etcd-demo
bin=/usr/local/bin
nodes="n1 n2 n3"
every=3600 keep=5 days=30 max_size=10737418240
"""
"""The head of a script from the releases before `name=` was added."""


def test_schedule_is_read_from_the_script_of_an_older_release() -> None:
    assert schedule.read(OLD_SCRIPT) == Schedule(("n1", "n2", "n3"), every=HOUR, keep=5)


@pytest.mark.parametrize(
    ("original", "tampered"),
    [
        pytest.param("n1 n2", "n1 $(reboot)", id="a command as a node"),
        pytest.param("every=3600", "every=3601", id="an interval that no timer has"),
        pytest.param("every=3600", f"every={'9' * 40}", id="a huge interval"),
        pytest.param("keep=5", "keep=0", id="no backups"),
        pytest.param("days=30", "days=0", id="no days"),
        pytest.param("days=30", "days=٣", id="an Arabic digit"),
        pytest.param("max_size=1", f"max_size={'1' * 5000}", id="too many digits"),
    ],
)
def test_tampered_script_gives_no_schedule(original: str, tampered: str) -> None:
    assert original in OLD_SCRIPT
    assert schedule.read(OLD_SCRIPT.replace(original, tampered)) is None


def test_backup_service_uses_the_etcd_sandbox_and_cannot_see_the_data() -> None:
    cluster = parse_inventory(
        extra="paths: {data: /srv/data, wal: /srv/wal}\nservice: {ProtectHome: null, Nice: -5}\n"
    )
    _, service, _ = schedule.files(cluster, Schedule(("n1",)), "n1")
    lines = service.data.decode().splitlines()
    assert {"ProtectSystem=strict", "NoNewPrivileges=true", "CapabilityBoundingSet="} <= set(lines)
    assert {"InaccessiblePaths=-/srv/data", "InaccessiblePaths=-/srv/wal"} <= set(lines)
    # `ProtectHome: null` applies to this service too. etcd's priorities and its `Restart=` do not.
    assert [line for line in lines if line.startswith(("ProtectHome", "Nice", "Restart=", "IOSched"))] == [
        "Nice=19",
        "IOSchedulingClass=idle",
    ]
