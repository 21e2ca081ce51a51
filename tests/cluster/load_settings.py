"""Disks and CPU for nodes in tests that measure what applications notice."""

from __future__ import annotations

DATA_IN_MEMORY = {"/var/lib/etcd": 400}
"""What is measured is TLS: data in memory does not wait for a disk that other tests keep busy."""
CPU_SHARE = 20480
"""Of the CPU, twenty times what any other container gets: for etcd, not for its neighbours."""
