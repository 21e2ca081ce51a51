"""Kubernetes' objects as etcd stores them. They are read without schemas, and nothing is decrypted."""
