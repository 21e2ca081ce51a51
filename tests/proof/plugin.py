"""The pytest plugin of a piece: it draws the piece's tests, and fails one that skips for want of a program."""

import pytest

from tests.reporting import NOT_APPLICABLE

from .samples import shuffled

ALL = "all"


def pytest_addoption(parser):
    parser.addoption(
        "--draw",
        action="append",
        default=[],
        metavar="COUNT:TEXT",
        help=f"run COUNT tests, or `{ALL}`, of those whose ID has TEXT and no earlier --draw's; repeatable",
    )


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config, items):
    if draws := config.getoption("draw"):
        chosen = drawn([item.nodeid for item in items], draws)
        config.hook.pytest_deselected(items=[item for item in items if item.nodeid not in chosen])
        items[:] = [item for item in items if item.nodeid in chosen]


def drawn(names, draws):
    chosen = set()
    for count, _, text in (draw.partition(":") for draw in draws):
        matching = [name for name in names if text in name]
        if not matching:
            raise pytest.UsageError(f"no test has {text!r} in its ID: correct tests/proof/pieces.py")
        chosen.update(matching if count == ALL else shuffled(matching, "tests")[: int(count)])
        names = [name for name in names if text not in name]
    return chosen


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport():
    report = yield
    if report.skipped and NOT_APPLICABLE not in str(report.longrepr):
        report.outcome = "failed"
        report.longrepr = f"a skip is no pass: {report.longrepr}"
    return report
