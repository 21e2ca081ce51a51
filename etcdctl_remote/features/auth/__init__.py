"""etcd's auth: access with the role root, the users of nodes and clients, and whom a change locks out.

Start with `changes.py`. It has no task: in `deploy`, `clients/deliver.py` turns auth on, and off if a client is denied.
"""
