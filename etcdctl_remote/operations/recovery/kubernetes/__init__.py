"""What `restore_keys.py` adds for Kubernetes' objects, whose controllers act on each key as soon as it is back."""
