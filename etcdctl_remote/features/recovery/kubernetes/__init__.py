"""What `restore_keys.py` adds for Kubernetes' objects, whose controllers act on each key as soon as it is back.

The objects are written to etcd while the controllers run. The API server would give them new UIDs, which breaks owners
and bound volumes, and on an attached cluster we may not stop the controller manager. `order.py` avoids the races that
an order can avoid, and `second_look.py` finds the others.
"""
