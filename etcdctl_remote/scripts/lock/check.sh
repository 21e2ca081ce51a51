#!/bin/sh
# Do nothing. It runs before a change through etcd's API, so that the guards of a writing script cover that change too.
# Arguments: none.
# Writes: nothing.

exit 0
