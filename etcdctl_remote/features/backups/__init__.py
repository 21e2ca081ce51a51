"""Take, fetch, list, verify, prune and schedule backups, and find all other copies of a cluster's data.

Start with `save.py`. `locations/` are the places, `stored/` is what lies in them, and `salvage/` reads a damaged member.
`observed/data/copies.py` ranks the copies, and the feature `recovery` puts one back.
`baselines.py` notices that the revision has fallen, also for `status` and `health`.
"""
