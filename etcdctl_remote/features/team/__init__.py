"""Keep the folders of several operators from undoing each other's work, by the record on the hosts.

The hosts are all that the folders have in common. A key in etcd would be unreadable without a quorum, and be reverted
by a restore. Hashes decide, not dates: clocks differ, and after `rotate-certs --back` the older certificates are the
right ones.

Start with `store_check.py`.
"""
