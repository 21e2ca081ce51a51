"""etcd's own formats: its API, and the files of a member."""
