"""Rebuilding a cluster from a backup or from a surviving member, and undoing that."""
