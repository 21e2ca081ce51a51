"""etcd's auth: access with the role root, the users of nodes and clients, and whom a change locks out.

Start with `changes.py`. It has no task: `deploy` applies it, with the feature `clients`.
"""
