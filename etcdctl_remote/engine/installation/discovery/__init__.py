"""Find the etcd of another tool on a host, and read its settings. `attach` and `adopt` both begin here.

What starts a member and where its files lie are two facts. Tasks stop the unit around a container, and take the paths
from the container's volumes. The inventory remembers both facts, because IDs cannot tell the members on one host apart:
every etcd with default settings has the same IDs. An edited unit is read from its files, because an earlier reload
would activate settings that the task may then refuse.
"""
