"""Checks of hosts and of the network between them, before etcd is installed or changed."""
