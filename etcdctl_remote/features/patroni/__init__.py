"""Keep PostgreSQL's primary while etcd changes. Start with `part.py`."""
