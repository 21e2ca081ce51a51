"""Measure the common tasks of this checkout and of the last release, in turn on the same nodes."""

from dataclasses import replace

from tests import released
from tests.cluster.database_load import fill_with_text, writing

from .program import CHECKOUT, Program
from .rounds import TEXT, Bench

LAST_RELEASE = list(released.COMMITS)[-1]
THIS_VERSION = "this version"
TASKS = ("deploy", "health", "health under writes", "rotate-certs", "backup")


def compare_with_last_release(bench: Bench) -> None:
    """Measure one round, in the order A B B A: the machine's speed drifts by the minute."""
    python = released.install(LAST_RELEASE, bench.watch.folder / "released").python
    programs = {
        THIS_VERSION: bench.program,
        LAST_RELEASE: replace(bench.program, argv=(*python, *CHECKOUT[1:])),
    }
    for program in programs.values():
        _compile(bench, program)
    bench.watch.run(bench.program.deploy())  # the first deploy on new nodes is slower than the later ones
    for version in (*programs, *reversed(programs)):
        _measure_tasks(bench, programs[version], version)


def _compile(bench: Bench, program: Program) -> None:
    """Write the compiled files, as pip does for users."""
    code = "import compileall, etcdctl_remote as it; compileall.compile_dir(it.__path__[0], quiet=1)"
    bench.watch.run((*program.argv[:-1], code))


def _measure_tasks(bench: Bench, program: Program, version: str) -> None:
    bench.reset_nodes()
    program.forget()
    bench.measure(f"deploy, {version}", program.deploy())
    bench.measure(f"health, {version}", program.health())
    with bench.client() as client, writing(client):
        bench.measure(f"health under writes, {version}", program.health())
    bench.measure(f"rotate-certs, {version}", program.rotate())
    with bench.client() as client:
        fill_with_text(client, TEXT)
    bench.watch.run(program.backup())  # the first one also makes the key that signs
    bench.measure(f"backup, {version}", program.backup())
