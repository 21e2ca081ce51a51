"""Upgrading and downgrading etcd, one member at a time."""
