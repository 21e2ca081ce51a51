"""How `backup.schedule` is read and edited."""

from datetime import timedelta
from pathlib import Path

import pytest

from etcdctl_remote.desired.host.schedule import calendar
from etcdctl_remote.desired.inventory import editing, reader
from etcdctl_remote.desired.inventory.durations import INTERVALS, parse_duration
from etcdctl_remote.desired.inventory.model import ScheduleSpec
from etcdctl_remote.errors import UsageError

HEAD = 'cluster: demo\nversion: "3.6.18"\nnodes: {n1: 10.0.0.1}\nbackup:\n  schedule:'
HOUR = timedelta(hours=1)
BLOCK = "\n    every: 60m  # often\n    keep: 3  # small disks\n  max_age: 2h\n"


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        (" 60m", ScheduleSpec(HOUR)),
        (" {keep: 3, days: 2w, max_size: 1G}", ScheduleSpec(None, 3, 14, 1 << 30)),
        (" false", False),
        ("", None),
    ],
)
def test_the_forms(text, expected):
    assert reader.parse(HEAD + text, Path("inventory.yaml")).backup.schedule == expected


@pytest.mark.parametrize(
    ("text", "message"),
    [
        (" 7h", "5:13: '7h' is not an interval for backups; expected one of 5m, "),
        (" true", "5:13: `schedule` does not say how often"),
        (" {kep: 3}", "5:14: unknown key `kep`; did you mean `keep`?"),
        (" {keep: 0}", "5:20: `keep` is 0; expected at least 1"),
        (" {max_size: 5}", "5:24: 5 is not a size"),
        (
            ' 6h\nmanaged: false\ncluster_id: "1f"',
            "5:3: with `managed: false`, the hosts get no backup timer",
        ),
    ],
)
def test_a_mistake_is_named_once(text, message):
    with pytest.raises(UsageError) as refusal:
        reader.parse(HEAD + text, Path("inventory.yaml"))
    (line,) = refusal.value.message.splitlines()
    assert message in line


def test_each_interval_has_a_calendar_of_its_own():
    assert len({calendar(parse_duration(interval, "")) for interval in INTERVALS}) == len(INTERVALS)


@pytest.mark.parametrize(
    ("before", "schedule", "after"),
    [
        (" 6h  # hosts\n", ScheduleSpec(HOUR, keep=3), " {every: 1h, keep: 3}  # hosts\n"),
        (" {keep: 3}\n", ScheduleSpec(HOUR, 4, 5), " {keep: 4, every: 1h, days: 5}\n"),
        (" {}\n", ScheduleSpec(HOUR), " 1h\n"),
        (
            BLOCK,
            ScheduleSpec(HOUR, 4, 5, 1536 << 20),
            "\n    every: 60m  # often\n    keep: 4  # small disks\n    days: 5\n    max_size: 1536M\n  max_age: 2h\n",
        ),
        (BLOCK, False, " false  # small disks\n  max_age: 2h\n"),
    ],
)
def test_an_edit_keeps_the_layout(tmp_path, before, schedule, after):
    path = tmp_path / "inventory.yaml"
    path.write_text(HEAD + before)
    editing.set_schedule(path, schedule)
    assert path.read_text() == HEAD + after
    assert reader.load(path).backup.schedule == schedule
