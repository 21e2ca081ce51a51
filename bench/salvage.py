"""Measure `salvage` of 1 GiB, beside a restore and a start of the sound file: `python -m bench.salvage`."""

import json
import subprocess
import sys
import tarfile
import tempfile
import time
from pathlib import Path
from random import Random

from tests.contract import pasts
from tests.contract.plain_member import running_etcd, wait_for_leader
from tests.lab import archives

from .program import CHECKOUT
from .sizes import KEYS
from .snapshots import snapshot_with
from .timing import LAUNCH, medians


def restore_and_start(programs: Path, snapshot: Path, data: Path) -> float:
    """Return the seconds until the member serves."""
    began = time.monotonic()
    restore = [str(programs / "etcdutl"), "snapshot", "restore", str(snapshot), f"--data-dir={data}"]
    subprocess.run(restore, check=True, capture_output=True)
    with running_etcd(programs, data) as (process, address):
        if not wait_for_leader(process, address):
            raise RuntimeError("etcd does not start with the sound file")
        return time.monotonic() - began


def measure(folder: Path) -> tuple[float, float, float]:
    """Return the seconds and the MiB of `salvage`, and the seconds of the plain way.

    The newest root page is zeroed, and the last thousand writes are only in the log.
    """
    with tarfile.open(archives.ensure(archives.FOR_TESTS[0])) as tar:
        tar.extractall(folder, filter="data")
    programs = next(folder.glob("etcd-v*"))
    past = pasts.Past(programs, folder, Random(1))  # noqa: S311
    snapshot = snapshot_with(KEYS["1GiB"], programs)
    subprocess.run(["cat", str(snapshot)], stdout=subprocess.DEVNULL, check=True)
    plain = restore_and_start(programs, snapshot, past.data)
    with past.running(*pasts.NO_COMMITS, "--snapshot-count=10000", killed=True):
        for number in range(1000):
            past.ask("kv/put", **past.put(b"/last/%d" % number))
    pasts.overwrite(past.data / pasts.DATABASE, pasts.newest_state(past.data).root * 4096, bytes(4096))

    flags = ("--from", str(past.data), "--out", "saved.db", "--etcd", str(programs), "-o", "json")
    command = [sys.executable, "-IS", str(LAUNCH), "used.json", *CHECKOUT, "salvage", *flags]
    report = json.loads(subprocess.run(command, cwd=folder, check=True, stdout=subprocess.PIPE).stdout)
    figures = json.loads((folder / "used.json").read_text())
    print(f"{report['outcome']}, {report['keys']:,} keys", flush=True)
    return figures["seconds"], figures["own_peak"] / 2**20, plain


def measure_in_new_folder() -> tuple[float, float, float]:
    with tempfile.TemporaryDirectory() as place:
        return measure(Path(place))


def main() -> None:
    seconds, memory, plain = medians(measure_in_new_folder)
    print(f"salvage of 1 GiB: {seconds:.1f} s, {memory:.0f} MiB of our own")
    print(f"restore and start of the sound file: {plain:.1f} s. Ratio: {seconds / plain:.1f}")


if __name__ == "__main__":
    main()
