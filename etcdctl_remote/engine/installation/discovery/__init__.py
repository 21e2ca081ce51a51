"""Find the etcd of another tool on a host, and read its settings. `attach` and `adopt` both begin here."""
