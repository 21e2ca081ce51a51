"""Run targets of the Makefile side by side, show their output one after the other, and sum them up.

`python -m tests.parts lint unit --on-nodes journeys` is what `make test` and `make check` do with their parts.
"""

import argparse
import os
import re
import subprocess
import sys
import tempfile
import time
from concurrent.futures import Future, ThreadPoolExecutor, wait
from dataclasses import dataclass
from pathlib import Path

from etcdctl_remote.errors import Problem
from etcdctl_remote.features.lab import engine
from tests import exit_codes

PYTEST_COUNTS = re.compile(r"^[= ]*(\d+ \w+(?:, \d+ \w+)*) in [\d.]+s", re.M)
"""pytest's last line, as in `1 failed, 20 passed in 3.14s`."""


@dataclass(frozen=True)
class Result:
    """How one part has ended."""

    name: str
    passed: bool
    seconds: float
    counts: str = ""

    def __str__(self) -> str:
        verdict = "ok" if self.passed else "FAILED"
        return f"{self.name:<15}{verdict:<7}{self.seconds:5.0f} s  {self.counts}".rstrip()


def main(argv: list[str]) -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("parts", nargs="+")
    parser.add_argument("--on-nodes", nargs="+", default=[], help="the parts that need a container engine")
    arguments = parser.parse_args(argv)

    began = time.monotonic()
    no_engine = start_engine() if arguments.on_nodes else ""
    results = run_all(arguments.parts if no_engine else arguments.parts + arguments.on_nodes)
    incomplete_ci = bool(no_engine) and os.environ.get("CI") == "true"
    passed = all(result.passed for result in results) and not incomplete_ci

    print("\n=== summary")
    print(*results, Result("total", passed, time.monotonic() - began), sep="\n")
    if no_engine:
        print(f"Left out: {', '.join(arguments.on_nodes)}. No container engine can start: {no_engine}")
    if incomplete_ci:
        print("With CI=true, that is a failure.")
    return 0 if passed else 1


def start_engine() -> str:
    """Start the container engine unless it runs. Return why that failed; empty if it did not."""
    try:
        engine.connect(lambda line: print(f"· {line}", flush=True))
    except Problem as problem:
        return str(problem)
    return ""


def run_all(names: list[str]) -> list[Result]:
    with tempfile.TemporaryDirectory() as folder, ThreadPoolExecutor(len(names)) as pool:
        running = {name: pool.submit(run, name, Path(folder, name)) for name in names}
        for name, part in running.items():
            print(f"\n=== make {name}", flush=True)
            follow(Path(folder, name), part)
        return [part.result() for part in running.values()]


def run(name: str, log: Path) -> Result:
    began = time.monotonic()
    with log.open("ab") as output:
        command = ["make", "--no-print-directory", name]
        code = subprocess.call(command, stdin=subprocess.DEVNULL, stdout=output, stderr=output)
    counts = PYTEST_COUNTS.findall(log.read_text("utf-8", "replace"))
    return Result(name, code == 0, time.monotonic() - began, counts[-1] if counts else "")


def follow(log: Path, part: Future[Result]) -> None:
    """Show what a part has written so far, and then the rest as it comes."""
    log.touch()
    with log.open("rb") as output:
        ended = False
        while not ended:
            ended = bool(wait([part], timeout=0.2).done)
            sys.stdout.buffer.write(output.read())
            sys.stdout.flush()


if __name__ == "__main__":
    try:
        sys.exit(main(sys.argv[1:]))
    except KeyboardInterrupt:
        sys.exit(exit_codes.INTERRUPTED)
