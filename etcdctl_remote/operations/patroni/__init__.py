"""Keep PostgreSQL's primary while etcd changes: find Patroni, pause it in restored data, and resume it."""
