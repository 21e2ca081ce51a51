"""The applications of the inventory: their files, users and passwords. Start with `part.py`."""
