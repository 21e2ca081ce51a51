"""Keep PostgreSQL's primary while etcd changes. Start with `with_patroni.py`."""
