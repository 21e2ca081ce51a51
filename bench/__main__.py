"""Measure: `python -m bench [--rounds N] [--part PART] [--sizes SIZE …] [--json FILE] …`."""

import argparse
import json
import sys
import tempfile
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from itertools import product
from pathlib import Path

from etcdctl_remote.desired.inventory import reader
from etcdctl_remote.errors import Problem
from etcdctl_remote.features.lab import nodes as labs
from tests.lab import archives, owners

from . import kubernetes, table
from .every_task import ENTRIES, SHAPES, Tour
from .floor import Floor
from .last_release import compare_with_last_release
from .program import CHECKOUT, Program
from .rounds import Bench, Samples, floor_of
from .sizes import KEYS, measure_sizes
from .timing import ROUNDS, Stopwatch

NAME = "bench"
VERSION = archives.FOR_TESTS[0]
PARTS = ("daily", "near", "far", "sizes", "kubernetes", "last-release", "tasks")


@dataclass(frozen=True)
class Options:
    """The flags. The type checker knows their names, which it would not in argparse's namespace."""

    rounds: int
    part: str | None
    sizes: Sequence[str]
    members: Sequence[int]
    shapes: Sequence[str]
    through: Sequence[str]
    json: Path | None
    padded: int
    quiet: bool


def arguments(argv: list[str] | None = None) -> Options:
    """Read the command line."""
    parser = argparse.ArgumentParser(prog="python -m bench", description=__doc__)
    parser.add_argument("--rounds", type=int, default=ROUNDS, help="how often everything is measured")
    parser.add_argument("--part", choices=PARTS, help="measure only that")
    parser.add_argument("--sizes", nargs="+", choices=KEYS, default=list(KEYS), help="of the large databases")
    parser.add_argument(
        "--members",
        nargs="+",
        type=int,
        choices=kubernetes.MEMBERS,
        default=kubernetes.MEMBERS,
        help="of the clusters in the part kubernetes, which restores only the last of the sizes",
    )
    parser.add_argument("--shapes", nargs="+", choices=SHAPES, default=list(SHAPES), help="in the part tasks")
    parser.add_argument(
        "--through", nargs="+", choices=ENTRIES, default=list(ENTRIES), help="in the part tasks"
    )
    parser.add_argument("--json", type=Path, help="write all samples to this file")
    parser.add_argument("--padded", type=int, default=300, help="MiB of the big archive; 0: without it")
    parser.add_argument("--quiet", action="store_true", help="print only the table")
    return Options(**vars(parser.parse_args(argv)))


def measure(options: Options) -> dict[str, table.Samples]:
    """Measure each round on new nodes: on those that have been reset many times, etcd starts more and more slowly."""

    def say(line: str) -> None:
        if not options.quiet:
            print(f"· {line}", file=sys.stderr, flush=True)

    archive = archives.ensure(VERSION, say=say)
    near = Samples()
    far = Samples()
    sizes = Samples()

    def large(watch: Stopwatch) -> Bench:
        floor = Floor(watch.lab, reader.load(watch.lab.inventory), archive, watch.folder)
        return Bench(watch, Program(CHECKOUT, watch.lab.inventory), floor, say, sizes)

    owners.sweep(say)
    for number in range(1, options.rounds + 1):
        say(f"round {number} of {options.rounds}")
        if options.part not in ("sizes", "kubernetes", "tasks"):
            with _new_lab(say) as watch:
                program = Program(CHECKOUT, watch.lab.inventory)
                _measure_round(
                    Bench(watch, program, floor_of(watch, archive), say, near, far), options, number
                )
        if options.part in (None, "sizes"):
            with _new_lab(say) as watch:
                measure_sizes(large(watch), options.sizes)
        for members in options.members if options.part in (None, "kubernetes") else ():
            with _new_lab(say, members) as watch:
                if members == 1:
                    kubernetes.measure_plans(large(watch))
                kubernetes.measure_restore(large(watch), options.sizes[-1])
    tours = _time_every_task(options, archive, say) if options.part in (None, "tasks") else {}
    return {"near": near.by_name, "far": far.by_name, "sizes": sizes.by_name, **tours}


def _time_every_task(options: Options, archive: Path, say: Callable[[str], None]) -> dict[str, table.Samples]:
    """Take each tour once, whatever the number of rounds: it is there to find the slowest task."""
    tours: dict[str, table.Samples] = {}
    for shape, entry in product(options.shapes, options.through):
        members, keys = SHAPES[shape]
        samples = Samples()
        with _new_lab(say, members + 1) as watch:
            hosts = replace(watch.lab, nodes=watch.lab.nodes[:members])
            floor = Floor(hosts, reader.load(watch.lab.inventory), archive, watch.folder)
            Tour(watch, ENTRIES[entry], keys, floor.true(), samples, say).run()
        tours[f"{shape}, {entry}"] = samples.by_name
    return tours


def _measure_round(bench: Bench, options: Options, number: int) -> None:
    if options.part == "daily":
        bench.daily()
    if options.part in (None, "last-release"):
        compare_with_last_release(bench)
    if options.part in (None, "near"):
        bench.round()
    if options.part in (None, "far"):
        bench.far_round()
    if options.padded and options.part in (None, "near") and number == options.rounds:
        bench.big_archive(bench.watch.folder, options.padded << 20)


@contextmanager
def _new_lab(say: Callable[[str], None], nodes: int = 3) -> Iterator[Stopwatch]:
    with tempfile.TemporaryDirectory(prefix="etcdctl-remote-bench-") as name:
        folder = Path(name)
        try:
            yield Stopwatch(labs.up(NAME, labs.Shape(nodes, owner=owners.me()), folder, VERSION, say), folder)
        finally:
            labs.down(NAME, say, state=folder)


def main() -> int:
    """Print the table. Exits 0 whatever it says: a slow machine is not a failed test."""
    options = arguments()
    try:
        samples = measure(options)
    except Problem as problem:
        print(problem, file=sys.stderr)
        return problem.exit_code
    print(table.text(samples))
    if options.json:
        options.json.write_text(json.dumps(table.document(samples), indent=1) + "\n", "utf-8")
    return 0


if __name__ == "__main__":
    sys.exit(main())
