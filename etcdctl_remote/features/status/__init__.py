"""Report on a cluster: `health`, `status`, `may`, `logs`, `audit`, `usage`, `overview`, and `etcdctl` on a node.

Start with `health.py`, the shortest, then `status.py`. The rules that name a member's trouble are in `observed/diagnosis/`,
and those on the unit or manifest of an attached member in `attach/installation/`.
"""
