"""Deploy an etcd cluster over SSH and keep it for life."""

try:
    import fcntl  # noqa: F401 (every lock on this computer needs it)
except ImportError:
    raise SystemExit("etcdctl-remote needs Linux or macOS: on Windows, run it in WSL") from None

__version__ = "0.8.0"
