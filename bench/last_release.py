"""Measure the common tasks of this checkout and of the last release, in turn on the same nodes."""

from __future__ import annotations

import shutil
from dataclasses import replace

from tests import released
from tests.cluster.database_load import fill_with_text

from .program import CHECKOUT, Program
from .rounds import TEXT, Bench

LAST_RELEASE = list(released.COMMITS)[-1]
THIS_VERSION = "this version"
TASKS = ("deploy", "health", "rotate-certs", "backup")
SHORT_RUNS = 3
"""How often a round measures each task but `deploy`."""


def compare_with_last_release(bench: Bench, round_number: int) -> None:
    """Measure one round. The release begins every second one."""
    python = released.install(LAST_RELEASE, bench.watch.folder / "released").python
    programs = [
        (THIS_VERSION, bench.program),
        (LAST_RELEASE, replace(bench.program, argv=(*python, *CHECKOUT[1:]))),
    ]
    if round_number % 2 == 0:
        programs.reverse()
    for version, program in programs:
        _compile(bench, program)
        _measure_tasks(bench, program, version)


def _compile(bench: Bench, program: Program) -> None:
    """Write the compiled files, as pip does for users."""
    code = "import compileall, etcdctl_remote as it; compileall.compile_dir(it.__path__[0], quiet=1)"
    bench.watch.run((*program.argv[:-1], code))


def _measure_tasks(bench: Bench, program: Program, version: str) -> None:
    bench.reset_nodes()
    program.forget()
    shutil.rmtree(program.inventory.with_name("backups"), ignore_errors=True)
    bench.measure(f"deploy, {version}", program.deploy())
    with bench.client() as client:
        fill_with_text(client, TEXT)
    bench.watch.run(program.backup())  # the first one also makes the key that signs
    for _ in range(SHORT_RUNS):
        bench.measure(f"health, {version}", program.health())
        bench.measure(f"backup, {version}", program.backup())
    for _ in range(SHORT_RUNS):
        bench.measure(f"rotate-certs, {version}", program.rotate())
