"""A pytest plugin that shows at once why a test has failed. pytest would show it at the end, which may be hours away."""

import pytest


def pytest_configure(config):
    if not hasattr(config, "workerinput"):
        config.pluginmanager.register(EarlyFailures(config))


class EarlyFailures:
    def __init__(self, config):
        self.config = config

    @pytest.hookimpl(trylast=True)
    def pytest_runtest_logreport(self, report):
        if report.failed:
            terminal = self.config.pluginmanager.get_plugin("terminalreporter")
            terminal.write_sep("_", report.nodeid)
            terminal.write_line(report.longreprtext)
