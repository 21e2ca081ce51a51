"""The exit codes that the manual promises. They are written out here, so that a change in the source fails the tests."""

FAILED = 1
USAGE = 2
"""The command line or the inventory is wrong, or a plan needs a confirmation that nobody can give."""
UNREACHABLE = 3
REFUSED = 4
CHANGES = 5
"""`plan` has found changes to make."""
INTERRUPTED = 130
