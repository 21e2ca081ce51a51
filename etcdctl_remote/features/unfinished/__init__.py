"""What can be half done in a cluster. Every task reports it in its last lines.

Start with `changes.py`.
"""
