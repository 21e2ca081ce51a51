"""Deploy an etcd cluster over SSH and keep it for life."""

try:
    import fcntl  # noqa: F401 (every lock on this computer needs it)
except ImportError:
    raise SystemExit("etcdctl-remote needs Linux or macOS: on Windows, run it in WSL") from None

import sys

# An updated checkout keeps its old environment, in which the next module would fail with a syntax error.
if sys.hexversion < 0x030F0000:
    sys.exit(
        f"error: etcdctl-remote needs Python 3.15, but {sys.executable} is {sys.version.split()[0]}; nothing was done\n"
        "  → install it again with Python 3.15, as README.md shows"
    )

__version__ = "0.9.0"
