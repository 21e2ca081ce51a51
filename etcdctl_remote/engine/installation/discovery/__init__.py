"""Find the etcd of another tool on a host, and read its settings. `attach` and `adopt` both begin here.

A member's runner and its data directory are found separately: if a unit starts a container, tasks stop the unit, but take
the paths from the container's volumes. The inventory records both, because IDs cannot tell the members on one host apart:
every etcd with default settings has the same IDs. An edited unit is read from its files, because reloading systemd first
would activate settings that the task may then refuse.
"""
