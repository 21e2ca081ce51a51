"""A member has its data in `OTHER`, although the inventory says `HOME`: what is seen, advised and recorded."""

from dataclasses import replace

import pytest

from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.engine.session.session import Session
from etcdctl_remote.engine.session.stray_records import read_strays
from etcdctl_remote.engine.session.user_interface import UserInterface
from etcdctl_remote.observed.data.location import directories_in, find_stray
from etcdctl_remote.observed.host.unit_state import Directories, UnitState
from etcdctl_remote.observed.state import ClusterState
from etcdctl_remote.plan.journal_entries import StrayData, journal_path
from etcdctl_remote.remote.fleet import Fleet
from tests.unit.observed.host_states import (
    LIST,
    NAMES,
    RUNNING,
    UNIT_CONFIG,
    cluster_spec,
    healthy_hosts,
    serving_host,
    status_of,
    stopped_host,
)

HOME = "/var/lib/etcd"
OTHER = "/srv/etcd"


def host_with(name="n1", *, unit=OTHER, process=OTHER, members=LIST, **changes):
    """Return a serving member whose unit and process name these data directories."""
    host = replace(
        serving_host(name, members),
        unit=replace(RUNNING, digest="d", directories=Directories(process)),
        installed=replace(UNIT_CONFIG, data=unit),
        marker=stopped_host(name).marker,
    )
    host = replace(host, **changes)
    return replace(host, stray=find_stray(Layout(), host))


@pytest.mark.parametrize(
    ("flags", "expected"),
    [
        (["--name=n1", "--data-dir=/a/", "--wal-dir=/b/wal"], Directories("/a", "/b")),
        (["--data-dir=/a", "--data-dir", "/b"], Directories("/b")),
        (["--data-dir=/a;reboot"], None),
        (["--data-dir=/a", "--wal-dir=/b/../c"], None),
        (["--name=n1"], None),
    ],
)
def test_only_valid_directories_are_read_from_a_command_line(flags, expected):
    assert directories_in(flags) == expected


@pytest.mark.parametrize(
    ("unit", "process", "stray"),
    [
        pytest.param(OTHER, OTHER, Directories(OTHER), id="edit in force"),
        pytest.param(HOME, OTHER, Directories(OTHER), id="edit undone"),
        pytest.param(OTHER, HOME, None, id="edit waits for a restart"),
        pytest.param(HOME, HOME, None, id="no edit"),
    ],
)
def test_the_process_shows_where_the_data_is_and_otherwise_the_unit(unit, process, stray):
    host = host_with(unit=unit, process=process)
    assert host.stray == stray
    assert find_stray(Layout(), replace(host, unit=UnitState())) == (
        Directories(OTHER) if unit == OTHER else None
    )


def test_a_second_name_of_the_log_directory_is_not_stray():
    host = host_with(unit=HOME, process=HOME)
    host = replace(host, unit=replace(host.unit, directories=Directories(HOME, "/link")))
    paths = Layout(wal="/log")
    assert find_stray(paths, replace(host, installed=replace(host.installed, wal="/log"))) is None
    assert find_stray(paths, replace(host, installed=replace(host.installed, wal="/link"))) == Directories(
        HOME, "/link"
    )


@pytest.mark.parametrize(
    "changes", [{"former_directories": (HOME,)}, {"unit": HOME}], ids=["in force", "undone"]
)
def test_status_advises_a_replacement_instead_of_a_return_to_the_old_data(changes):
    report = status_of({**healthy_hosts(), "n1": host_with(**changes)})
    assert report.state == "degraded"
    assert report.advice == (
        f"n1 runs with its data in {OTHER}, but the inventory says {HOME}, where the data is out of date; "
        "do not restart it. Run `replace-node --name n1`",
    )


def test_the_inventory_is_wrong_if_no_host_has_data_in_its_directory():
    report = status_of({name: host_with(name) for name in NAMES})
    assert {str(finding.fix) for finding in report.findings} == {
        "delete nothing, and change `paths` in the inventory to match the host, then run `deploy`"
    }


def test_the_only_member_is_not_replaced():
    host = host_with(members=LIST[:1], former_directories=(HOME,))
    (advice,) = status_of({"n1": host}, cluster=cluster_spec("n1")).advice
    assert f"sudo cp -aT {OTHER}/member {HOME}/member && sudo sync" in advice


def test_a_reading_task_records_a_directory_once_and_an_invalid_record_is_skipped(tmp_path):
    class FixedObserver:
        def __init__(self, *_):
            self.observe = lambda *_: ClusterState(
                {"n1": host_with(), "n2": host_with("n2", unit=HOME, process=HOME)}
            )

    cluster = replace(cluster_spec(), source=tmp_path / "inventory.yaml")
    session = Session(cluster, Fleet({}), journal=None, ui=UserInterface(), make_observer=FixedObserver)
    session.observe()
    session.observe()
    assert read_strays(cluster) == [StrayData("n1", 0xC1, OTHER, wal="")]
    journal = journal_path(cluster.source)
    journal.write_text(journal.read_text().replace(OTHER, "/srv/../etc"))
    assert read_strays(cluster) == []
