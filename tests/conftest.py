"""Fixtures and hooks for all tests: etcd releases, labs that are created once per run, and the run's summary."""

import functools
import gc
import itertools
import json
import os
import re
import signal
import tarfile
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Unpack

import pytest
from hypothesis import HealthCheck, is_hypothesis_test, settings
from hypothesis.internal.entropy import deterministic_PRNG

from etcdctl_remote.errors import Failed
from etcdctl_remote.features.lab import access
from etcdctl_remote.features.lab import nodes as labs
from tests import released, shells
from tests.cluster import matrix, matrix_page, preinstalled, secrets
from tests.cluster.version_pairs import PAIRS
from tests.lab import archives, faults, owners
from tests.lab.fixture_types import NEWEST, LabFactory, LabOptions, Release
from tests.reporting import SUMMARY_LINE

# Failed assertions in helper modules show their values, as those in tests do.
pytest.register_assert_rewrite("tests.simulation", "tests.unit", "tests.contract", "tests.lives")

# Hypothesis may be slow to generate and run an example, because nodes and other tests share the machine.
settings.register_profile("unhurried", deadline=None, suppress_health_check=[HealthCheck.too_slow])
settings.register_profile("short", settings.get_profile("unhurried"), max_examples=20)
settings.load_profile("short")  # the matrix runs the same tests with all examples

# For the whole run, and the programs that it starts: botocore asks no metadata server, and no real server for a role.
NO_AMAZON = {"AWS_EC2_METADATA_DISABLED": "true", "AWS_ENDPOINT_URL_STS": "http://127.0.0.1:9"}
os.environ.update(NO_AMAZON)
# Under CI, the program takes each test's new folder for a checkout that is thrown away. The tests of that rule set it again.
os.environ.pop("CI", None)

COVERED = "etcd"
"""The name under which a test's report carries the etcd versions it used."""

Pool = Callable[[labs.Shape, int], labs.Lab]


def pytest_configure() -> None:
    """Ignore no signal. In a background job or under `nohup`, the programs that tests start would ignore it too."""
    signal.signal(signal.SIGINT, signal.default_int_handler)
    if signal.getsignal(signal.SIGHUP) is signal.SIG_IGN:
        signal.signal(signal.SIGHUP, lambda number, frame: None)


def pytest_itemcollected(item: pytest.Function) -> None:
    """Keep property tests out of `make test`, and the cases that need another etcd than the demo's."""
    if is_hypothesis_test(item.obj):
        item.add_marker("slow")  # in a new checkout, Hypothesis needs seconds before its first example
    if "programs" not in item.fixturenames:
        return
    versions = set(re.findall(r"3\.\d+\.\d+", item.name)) - {NEWEST}
    if versions:
        item.add_marker("long" if versions & set(archives.FOR_TESTS) else "slow")


def pytest_sessionstart() -> None:
    """Look for no garbage while modules and tests are collected: they all live until the end."""
    # Hypothesis registers its source of randomness at the first use, and warns if the owner is frozen by then.
    with deterministic_PRNG():
        pass
    gc.disable()


def pytest_runtestloop() -> None:
    """Look for garbage only among the objects that tests create, and seldom. Those that survive one search are caches."""
    gc.freeze()
    gc.set_threshold(50_000, 1000)
    gc.enable()


def pytest_sessionfinish() -> None:
    """Spare pytest and Python their last searches for garbage, which take seconds among the cached syntax trees."""
    gc.freeze()


@pytest.fixture(autouse=True)
def shell_of_hosts(request: pytest.FixtureRequest) -> Iterator[None]:
    """Choose the shell of a test that has the mark `runs`: see `tests/shells.py`."""
    if not hasattr(request, "param"):
        yield
        return
    with shells.using_shell(request.param, shells.named_by(request.node)):
        yield


@pytest.fixture
def no_cloud_credentials(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Hide the tester's own cloud credentials."""
    for name in os.environ.keys() - NO_AMAZON.keys():
        if name.startswith(("AWS_", "AZURE_", "GOOGLE_")):
            monkeypatch.delenv(name)
    monkeypatch.setenv("HOME", str(tmp_path))


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    """Parametrize a test by shell, by pair of etcd and Debian versions, or by cell of the fault matrix."""
    if metafunc.definition.get_closest_marker("runs"):
        metafunc.parametrize("shell_of_hosts", shells.shells_for(metafunc.definition), indirect=True)
    if "pair" in metafunc.fixturenames:
        metafunc.parametrize("pair", PAIRS, ids=str)
    if "cell" in metafunc.fixturenames:
        metafunc.parametrize("cell", matrix.CELLS, ids=[f"{task}-{fault}" for task, fault in matrix.CELLS])


@functools.cache
def archive_or_reason(version: str) -> Path | str:
    """Return a release's archive, or why no source has it. This is cached, because a source may take seconds to fail."""
    try:
        return archives.ensure(version)
    except Failed as error:
        return "; ".join(f"{source}: {reason}" for source, reason in error.hosts.items())


def archive_or_skip(version: str) -> Path:
    """Return a release's archive. Skip the test, with the reasons, if no source has it."""
    archive = archive_or_reason(version)
    if isinstance(archive, str):
        pytest.skip(f"no source here gives etcd {version} ({archive})")
    return archive


@pytest.fixture
def release(request: pytest.FixtureRequest) -> Release:
    """Return a function that gets an etcd release's archive, and records that the test covers that version."""

    def obtain(version: str) -> Path:
        archive = archive_or_skip(version)
        request.node.user_properties.append((COVERED, version))
        return archive

    return obtain


@pytest.fixture(scope="session")
def programs(tmp_path_factory: pytest.TempPathFactory) -> Release:
    """Return a function that gets the folder with a release's programs. Each release is unpacked once per run."""

    @functools.cache
    def unpack(version: str) -> Path:
        place = tmp_path_factory.mktemp("release")
        with tarfile.open(archive_or_skip(version)) as tar:
            entries = (entry for entry in tar if Path(entry.name).name in archives.PROGRAMS)
            tar.extractall(place, entries, filter="data")
        return next(place.glob("etcd-v*"))

    return unpack


@pytest.fixture
def former(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> released.Installed:
    """Return the released version of our program that the test's parameter names. It is installed once per run."""
    return released.install(request.param, tmp_path_factory.getbasetemp() / "released")


@pytest.fixture(scope="session")
def lab_pool(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Pool]:
    """Keep labs until the run ends: one for each shape, or more if a single test needs several of that shape.

    Each xdist worker has its own pool. The first worker removes the labs that killed runs have left.
    """
    if os.environ.get("PYTEST_XDIST_WORKER", "gw0") == "gw0":
        owners.sweep()
    pool: dict[str, labs.Lab] = {}
    state = tmp_path_factory.mktemp("labs")
    owner = owners.me()

    def take(shape: labs.Shape, number: int) -> labs.Lab:
        key = f"{shape} {number}"
        if key in pool:
            faults.reset(pool[key])
        else:
            owned = labs.Shape(shape.nodes, shape.os, shape.jump, shape.disks, owner)
            name = f"test-{owner.partition(':')[0]}-{len(pool) + 1}"
            pool[key] = labs.up(name, owned, state)
        return pool[key]

    yield take
    for lab in pool.values():
        labs.down(lab.name, state=state)


@pytest.fixture(scope="module")
def lab_for_module(
    lab_pool: Pool, request: pytest.FixtureRequest
) -> Iterator[Callable[[labs.Shape, str], labs.Lab]]:
    """Yield a function that makes a fresh lab for a whole module. No test of that module may take its own lab."""
    used_labs: list[labs.Lab] = []

    def make(shape: labs.Shape, version: str) -> labs.Lab:
        used_labs.append(prepare_lab(lab_pool(shape, number=0), version, request.node))
        return used_labs[-1]

    yield make
    secrets.scan_and_stop(used_labs)


@pytest.fixture
def lab_os() -> str:
    """The system of a lab whose test names none. A folder of tests may override this."""
    return "debian12"


@pytest.fixture
def lab_factory(
    lab_pool: Pool, lab_os: str, release: Release, request: pytest.FixtureRequest
) -> Iterator[LabFactory]:
    """Yield a function that makes a fresh lab of any shape, with an inventory for the given release."""
    numbers = itertools.count()
    used_labs: list[labs.Lab] = []

    def make(nodes: int = 3, *, version: str = NEWEST, **options: Unpack[LabOptions]) -> labs.Lab:
        release(version)
        options.setdefault("os", lab_os)
        lab = lab_pool(labs.Shape(nodes, **options), next(numbers))
        used_labs.append(prepare_lab(lab, version, request.node))
        return used_labs[-1]

    yield make
    secrets.scan_and_stop(used_labs)


def prepare_lab(lab: labs.Lab, version: str, test: pytest.Item | pytest.Collector) -> labs.Lab:
    """Write the lab's inventory, and remove the certificates and journals that an earlier test left beside it."""
    archive = archive_or_skip(version)
    keep = {lab.key.name, f"{lab.key.name}.pub", lab.known_hosts.name}
    for path in sorted(lab.state.rglob("*"), reverse=True):
        if path.is_dir() and not path.is_symlink():
            path.rmdir()
        elif path.parent != lab.state or path.name not in keep:
            path.unlink()
    access.write_inventory(lab, version)
    if test.get_closest_marker(preinstalled.MARK):
        preinstalled.preinstall(lab, version, archive)
    return lab


@pytest.fixture
def lab3(lab_factory: LabFactory) -> labs.Lab:
    """Three fresh nodes, with an inventory for the newest tested release."""
    return lab_factory()


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    """Print the tests' summary lines, the fault matrix, the etcd versions used, and why others were skipped."""
    used: Counter[str] = Counter()
    summaries: list[str] = []
    verdicts: list[list[str]] = []
    for report in (*terminalreporter.getreports("passed"), *terminalreporter.getreports("failed")):
        if report.when == "call":
            properties = [(name, str(value)) for name, value in report.user_properties]
            used.update({value for name, value in properties if name == COVERED and report.passed})
            verdicts += [json.loads(value) for name, value in properties if name == matrix.CELL]
            summaries += [
                f"{report.nodeid.rpartition('/')[2]} {value}"
                for name, value in properties
                if name == SUMMARY_LINE
            ]
    missing = {
        match[1]: match[2]
        for report in terminalreporter.getreports("skipped")
        if (match := re.search(r"no source here gives etcd (\S+) (.*)", str(report.longrepr)))
    }
    _section(terminalreporter, "what tests tell", sorted(summaries))
    _section(terminalreporter, "fault matrix", [" | ".join(row) for row in sorted(verdicts)])
    if verdicts:
        _write_page(verdicts)
    covered = [f"etcd {version}: {tests} tests passed" for version, tests in sorted(used.items())]
    uncovered = [f"etcd {version}: not covered {why}" for version, why in sorted(missing.items())]
    _section(terminalreporter, "etcd versions covered", [*covered, *uncovered])


def _write_page(verdicts: Sequence[Sequence[str]]) -> None:
    """Bring the page of the fault matrix up to date."""
    page = Path(__file__).parents[1] / "docs" / "fault-matrix.md"
    before = page.read_text(encoding="utf-8") if page.is_file() else ""
    text = matrix_page.table(verdicts, before, version=NEWEST)
    page.write_text(text, encoding="utf-8")


def _section(terminalreporter: pytest.TerminalReporter, title: str, lines: Sequence[str]) -> None:
    if lines:
        terminalreporter.section(title)
        for line in lines:
            terminalreporter.line(line)
