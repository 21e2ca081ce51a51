"""The applications of the inventory: their files, users and passwords. Start with `with_clients.py`."""
