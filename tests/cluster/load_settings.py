"""Disks and CPU for nodes in tests that measure what applications notice."""

DATA_IN_MEMORY = {"/var/lib/etcd": 400}
"""These tests measure TLS. Data in memory does not wait for a disk that other tests keep busy."""
CPU_SHARE = 20480
"""Twenty times the default CPU share of a container, so that other tests do not starve etcd."""
