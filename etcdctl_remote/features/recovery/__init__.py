"""Bring data back: `restore` a backup or some keys, `recover` from a surviving member, undo either, and `salvage`.

Start with `restore.py`. `rebuild.py` gives all members new data, and `restore_keys.py` writes into a running cluster.
`source_search.py` finds where deleted keys still are, and `source_choice.py` says whether that is a guess.
"""
