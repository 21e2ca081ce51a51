"""Take, fetch, list, verify, prune and schedule backups, and find all other copies of a cluster's data.

Start with `save.py`. `locations/` are the places, `stored/` is what lies in them, and `salvage/` reads a damaged member.
Putting a backup back is the feature `recovery`.
"""
