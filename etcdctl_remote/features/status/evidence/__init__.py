"""The evidence on a member that does not serve. It is shown whether or not a rule knows the cause.

Most troubles match no rule, but systemd or etcd has usually said what is wrong.
`gather.py` reads it, `clues.py` puts it into words, and `causes.py` has the few rules that follow from it.
Without a known cause, the fix is that of `undo.py`, or there is none.

Of a unit, only the values of listed options leave the host, because the others may be secret.
"""
