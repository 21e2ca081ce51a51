"""Read etcd's files without etcd: the database and the write-ahead log. The files are untrusted."""
