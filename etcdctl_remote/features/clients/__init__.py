"""The applications of the inventory: their files, endpoints, users and passwords.

It has no task, but follows each change that concerns them. Start with `part.py`.
"""
