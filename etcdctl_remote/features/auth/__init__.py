"""etcd's auth: access with the role root, the users of nodes and clients, and what it means for applications."""
