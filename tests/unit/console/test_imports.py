"""The console's modules import no library that is slow to load, because every command would wait for it."""

import subprocess
import sys

HEAVY = ("rich", "paramiko", "fabric", "cryptography", "pydantic", "jinja2", "yaml")
MODULES = (
    "console.terminal.ask",
    "console.terminal.clean",
    "console.terminal.failures",
    "console.terminal.output",
    "console.terminal.style",
    "console.terminal.tables",
    "console.run.plans",
    "console.run.progress",
    "features.certificates.views.certificates",
    "features.status.views.audit",
    "features.status.views.health",
    "features.status.views.logs",
    "features.status.views.reports",
)


def test_nothing_heavy_is_imported() -> None:
    assert heavy_imports("\n".join(f"import etcdctl_remote.{module}" for module in MODULES)) == []


def test_a_run_without_a_terminal_never_loads_rich() -> None:
    # Show progress, a plan, a table and an error. All go to standard error, because `heavy_imports` reads standard output.
    code = (
        "from etcdctl_remote.console.terminal import failures, output, tables\n"
        "from etcdctl_remote.console.run import plans, progress\n"
        "from etcdctl_remote.errors import Failed\n"
        "from etcdctl_remote.plan.events import StageStarted\n"
        "from etcdctl_remote.plan.step import Plan\n"
        "out = output.Output(stdout=sys.stderr)\n"
        "with progress.progress(out) as tell: tell(StageStarted(1, 1, 'Install', ('n1',)))\n"
        "out.show(plans.PlanView(Plan('deploy')))\n"
        "out.result(tables.Table(('A',), (('b',),)), {})\n"
        "failures.show(out, Failed('no'))"
    )
    assert heavy_imports(code) == []


def heavy_imports(code: str) -> list[str]:
    """Run code in a fresh interpreter; return which of the heavy packages it loaded."""
    script = f"import sys\n{code}\nprint(*(name for name in {HEAVY!r} if name in sys.modules))"
    process = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True, check=True)
    return process.stdout.split()
