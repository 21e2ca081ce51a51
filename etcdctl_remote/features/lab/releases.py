"""The lab's cache of etcd releases, which `make demo` and the tests fill.

It is laid out as the official site is: `v3.6.18/etcd-v3.6.18-linux-amd64.tar.gz` beside `v3.6.18/SHA256SUMS`.
"""

import os
from pathlib import Path


def cache() -> Path:
    base = os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache"
    return Path(base) / "etcdctl-remote" / "lab-releases"


def pattern(dest: Path | None = None) -> str:
    """Return the `release.archive` with which an inventory finds the lab's releases."""
    return f"{dest or cache()}/v{{version}}/etcd-v{{version}}-linux-{{arch}}.tar.gz"
