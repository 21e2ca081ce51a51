"""`invoke TASK` in a checkout; the installed `etcdctl-remote TASK` runs the same collection."""

from etcdctl_remote.checkout import patch_invoke
from etcdctl_remote.tasks import namespace as ns

patch_invoke()

__all__ = ["ns"]
