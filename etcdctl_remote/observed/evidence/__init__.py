"""What an expert looks at when a member does not serve, whether or not a rule knows the cause.

`gather.py` reads it, `clues.py` puts it into words, and `causes.py` has the few rules that follow from it.
"""
