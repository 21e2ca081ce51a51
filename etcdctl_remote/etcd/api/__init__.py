"""etcd's client API through SSH: the JSON gateway and gRPC. It both reads and writes."""
