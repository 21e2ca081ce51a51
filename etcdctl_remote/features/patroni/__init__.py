"""Keep PostgreSQL's primary while etcd changes, by pausing Patroni during an outage.

It has no task, but accompanies each change. Start with `part.py`.
"""
