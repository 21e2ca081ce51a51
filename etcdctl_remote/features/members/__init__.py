"""Changing the member list: add, promote, remove, replace and readdress; moving the leader."""
