"""What `deploy` and `plan` do when the inventory has other members or a newer version: they use the other features.

Start with `converge.py`. The order of the work is the list in `phases.py`.
"""
