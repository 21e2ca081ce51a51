"""Make this machine ready for the demo or the tests: engine, node images, etcd releases.

`python -m tests.lab.prepare demo|check|matrix`. Anything that already exists is only checked.
"""

import sys
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from etcdctl_remote.errors import Failed, Problem
from etcdctl_remote.features.lab import engine, image
from etcdctl_remote.features.lab.machine import Say, arch, ensure_program
from tests import exit_codes
from tests.lab import archives
from tests.lab.emulation import emulate
from tests.lab.fixture_types import MATRIX_ONLY, MIXED, UPGRADE


def demo(say: Say) -> None:
    """Prepare for three Debian 12 nodes with the current release. `make test` needs no more."""
    engine.connect(say)
    image.ensure("debian12", say)
    archives.ensure(archives.FOR_TESTS[0], say=say)


def check(say: Say) -> None:
    """Prepare for `make check`. A release that is not available is reported, and its tests are skipped.

    Images wait for a mirror and releases for the compiler, so both are built in parallel.
    """
    engine.connect(say)
    with ThreadPoolExecutor(1) as pool:
        images = [pool.submit(image.ensure, system, say) for system in MIXED.split(",")]
        for version in UPGRADE:
            _try(partial(archives.ensure, version, say=say), say)
        for future in images:
            future.result()


def matrix(say: Say) -> None:
    """Prepare for `make matrix`: as `check`, plus the other releases and images, another architecture, and PostgreSQL."""
    check(say)
    for version in MATRIX_ONLY:
        _try(partial(archives.ensure, version, say=say), say)
    _try(partial(ensure_program, "pg_ctlcluster", "postgresql", "python3-venv", say=say), say)
    for os_name in image.SUITES | image.UUTILS:
        image.ensure(os_name, say)
    _try(partial(_other_architecture, say), say)


def _other_architecture(say: Say) -> None:
    machine = "arm64" if arch() == "amd64" else "amd64"
    emulate(machine, say)
    archives.ensure(archives.FOR_TESTS[0], say=say, machine=machine)


def _try(make: Callable[[], object], say: Say) -> None:
    try:
        make()
    except Failed as error:
        say(str(error))


TARGETS: dict[str, Callable[[Say], None]] = {"demo": demo, "check": check, "matrix": matrix}


def main(argv: list[str]) -> int:
    """Run one target; its progress goes to stderr."""
    if len(argv) != 1 or argv[0] not in TARGETS:
        sys.stderr.write(f"usage: python -m tests.lab.prepare {'|'.join(TARGETS)}\n")
        return exit_codes.USAGE
    try:
        TARGETS[argv[0]](lambda line: print(f"· {line}", file=sys.stderr, flush=True))
    except Problem as problem:
        print(problem, file=sys.stderr)
        return problem.exit_code
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
