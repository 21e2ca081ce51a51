"""Show the etcd releases that the built-in table lacks, and which flags and feature gates they change.

Asks the Go module proxy, and compares sources: nothing is built. etcd 3.4 is no Go module, and gets no more releases.
"""

import json
import re
import sys
import tempfile
from pathlib import Path
from typing import Any

from etcdctl_remote.desired.etcd import versions
from etcdctl_remote.desired.inventory.model import Version
from etcdctl_remote.errors import Problem
from etcdctl_remote.features.lab.machine import sh
from tests.lab.archives import find_go

MODULE = "go.etcd.io/etcd/server/v3"
FLAG = re.compile(r'\bfs\.\w*Var\((?:(?!\bfs\.|\n}).)*?,\s*"([a-z][a-z0-9.-]*)",', re.DOTALL)
GATE = re.compile(r'featuregate\.Feature = "(\w+)"')
NEXT = """Read the differences, then update:
  etcdctl_remote/desired/etcd/flags.json         date, newest, flags, gates
  etcdctl_remote/desired/etcd/advisory_table.py  what the new releases fix; and SAFE in versions.py, for a vulnerability
  tests/lab/archives.py                          the releases that tests use"""


def go(*words: str) -> Any:
    """Run `go` outside any module, and read its JSON."""
    with tempfile.TemporaryDirectory() as empty:
        return json.loads(sh([find_go(), *words], cwd=Path(empty)))


def source(version: str) -> Path:
    """Download the server's source of a release into Go's cache."""
    return Path(go("mod", "download", "-json", f"{MODULE}@v{version}")["Dir"])


def options(folder: Path) -> set[str]:
    """Name the flags and feature gates that a source defines."""
    files = [*folder.glob("*/config.go"), *folder.glob("features/*.go")]
    text = "".join(file.read_text("utf-8") for file in files if not file.name.endswith("_test.go"))
    text = re.sub(r"(?m)^\s*//.*", "", text)
    flags = {f"--{name}" for name in FLAG.findall(text)}
    if not flags:
        raise SystemExit(f"{folder}: no flags found; adapt FLAG in scripts/versions.py")
    return flags | {f"gate {name}" for name in GATE.findall(text)}


def new_releases() -> dict[str, list[str]]:
    """List the releases that the table lacks, by minor version and oldest first. Pre-releases count too."""
    found: dict[str, list[str]] = {}
    for tag in go("list", "-m", "-versions", "-json", MODULE)["Versions"]:
        version = Version.parse_leading(tag.removeprefix("v"))
        if not versions.is_listed(version):
            found.setdefault(version.minor_version, []).append(tag.removeprefix("v"))
    return found


def main() -> None:
    """Compare the newest release of each minor version with the newest one in the table."""
    print(f"the table of {versions.date()} ends at {', '.join(versions.table()['newest'].values())}")
    found = new_releases()
    for line, releases in found.items():
        known = str(versions.newest(line if line in versions.minor_versions() else None))
        old = source(known)
        new = source(releases[-1])
        before = options(old)
        after = options(new)
        print(f"{line}: {', '.join(releases)}")
        print(f"  added since {known}: {', '.join(sorted(after - before)) or 'no flag'}")
        print(f"  removed since {known}: {', '.join(sorted(before - after)) or 'no flag'}")
        print(f"  diff -ru -x '*_test.go' {old} {new}")
    print(NEXT if found else "no release has appeared since")


if __name__ == "__main__":
    try:
        main()
    except Problem as problem:
        sys.exit(str(problem))
