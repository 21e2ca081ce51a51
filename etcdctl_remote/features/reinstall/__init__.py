"""`deploy --replace`: put our installation in the place of one that was never used.

Only its files prove that: etcd's API shows neither v2 keys nor a member that does not start. The old files are renamed
in place, and not put into an adoption's record, because `adopt --undo` would start the old unit on the new data.

Start with `reinstall.py`.
"""
