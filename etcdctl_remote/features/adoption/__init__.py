"""`adopt`: take over a cluster that another tool installed. Look at it, take over, undo or finish.

Start with `take_over.py`. The other tool's etcd is found by `engine/installation/discovery/`.
"""
