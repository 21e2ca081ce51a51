"""What tasks ask of a running member: by its host's etcdctl, or through etcd's API."""
