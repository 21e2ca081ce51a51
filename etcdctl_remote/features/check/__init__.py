"""`check`: test the hosts, their disks and their network, and say what a client needs.

Start with `managed.py`, which runs `engine/preflight/`, or with `attached.py`. `check --from` is the feature `applications`.
"""
