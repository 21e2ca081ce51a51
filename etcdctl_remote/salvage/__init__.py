"""Get the data back from a copy of a damaged member's files.

`files` finds them, `findings` says what is sound, `method` decides, `replay` has etcd apply the log, and
`salvage` joins these steps.
"""
