"""Get the data back from a copy of a damaged member's files.

`files` finds the files, `findings` says what is sound in them, `method` chooses how to salvage, `replay` has etcd apply
the log, and `salvage` joins these steps.
"""
