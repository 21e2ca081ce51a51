#!/bin/sh
# Print the journal.
# Arguments: those of journalctl.
# Writes: nothing.

exec journalctl "$@"
