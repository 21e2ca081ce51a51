"""How etcd is installed on the hosts: by us, or by another tool. Procedures ask `interface.py`."""
