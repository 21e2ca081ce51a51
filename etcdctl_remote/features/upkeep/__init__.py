"""Maintain members and their hosts: `defrag`, `compact`, `alarms` and `reboot`.

Each has a file of its name; start with `defrag.py`.
"""
