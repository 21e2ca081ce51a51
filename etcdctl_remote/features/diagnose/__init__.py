"""`diagnose`: why a cluster is slow, or lost its leader.

Start with `diagnose.py`; `rules.py` has the causes.
"""
